//go:build linux && clients

package transactions

import (
	"context"
	"io"
	"net"
	"regexp"
	"sync/atomic"
	"testing"
)

// A proxy forwards TCP connections to PostgreSQL's socket, and can delay one statement.
type proxy struct {
	port int
	next atomic.Pointer[pause] // nil again once a statement has matched
}

// A pause delays the first statement that matches it.
type pause struct {
	statement *regexp.Regexp
	resumed   <-chan struct{}
}

func startProxy(t *testing.T, socket string) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	p := &proxy{port: listener.Addr().(*net.TCPAddr).Port}
	go func() {
		for {
			application, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(application, socket)
		}
	}()
	return p
}

// pauseAt delays the next statement that matches pattern, until resume is called or the test ends.
func (p *proxy) pauseAt(t *testing.T, pattern string) (resume func()) {
	ctx, cancel := context.WithCancel(t.Context())
	p.next.Store(&pause{statement: regexp.MustCompile(pattern), resumed: ctx.Done()})
	return cancel
}

// hasPaused reports whether the statement that pauseAt expects has arrived.
func (p *proxy) hasPaused() bool { return p.next.Load() == nil }

func (p *proxy) forward(application net.Conn, socket string) {
	defer func() { _ = application.Close() }()
	database, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer func() { _ = database.Close() }()

	go func() {
		_, _ = io.Copy(application, database)
		_ = application.Close()
	}()

	// A driver sends a statement in one small write, which loopback does not split.
	buffer := make([]byte, 64<<10)
	for {
		n, err := application.Read(buffer)
		if err != nil {
			return
		}

		next := p.next.Load()
		if next != nil && next.statement.Match(buffer[:n]) && p.next.CompareAndSwap(next, nil) {
			<-next.resumed
		}

		if _, err := database.Write(buffer[:n]); err != nil {
			return
		}
	}
}
