//go:build linux && clients

package protocols

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// balancer is a TCP load balancer for the Redis port that can lose replies.
type balancer struct {
	dropping atomic.Bool // replies are discarded

	mu     sync.Mutex // guards the fields below
	target string     // the host that gets new connections
	conns  []net.Conn
}

// startBalancer forwards the connections to host until the test ends.
func startBalancer(t *testing.T, host, target string) *balancer {
	t.Helper()
	listener, err := net.Listen("tcp", addressOf(host, "Redis"))
	if err != nil {
		t.Fatal(err)
	}
	b := &balancer{target: target}
	t.Cleanup(func() {
		_ = listener.Close()
		b.failOver(target)
	})
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			b.forward(in)
		}
	}()
	return b
}

func (b *balancer) forward(in net.Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	out, err := net.Dial("tcp", addressOf(b.target, "Redis"))
	if err != nil {
		_ = in.Close()
		return
	}
	b.conns = append(b.conns, in, out)
	go func() { _, _ = io.Copy(out, in) }()
	go func() {
		buf := make([]byte, 32<<10)
		for {
			n, err := out.Read(buf)
			if err != nil {
				return // the client learns of it at the failover
			}
			if !b.dropping.Load() {
				_, _ = in.Write(buf[:n])
			}
		}
	}()
}

// failOver closes all connections, and sends new ones to another host, whose replies arrive.
func (b *balancer) failOver(target string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.conns {
		_ = c.Close()
	}
	b.target, b.conns = target, nil
	b.dropping.Store(false)
}
