//go:build linux && !race

package counts

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// timeout is generous, so that only a hang exceeds it.
const timeout = 2 * time.Minute

// testServer is an in-memory server that runs in this process, so its heap can be measured.
type testServer struct {
	node     *node.Node
	endpoint *loadgen.Endpoint
	port     int
}

func startServer(t *testing.T) *testServer {
	t.Helper()
	return startServerWith(t, server.Config{})
}

func startServerWith(t *testing.T, c server.Config) *testServer {
	t.Helper()
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	c.Backend, c.Listen, c.Logger = n, "127.0.0.1:0", slog.New(slog.DiscardHandler)
	s, err := server.New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve() }()
	t.Cleanup(func() {
		n.StopWaiting()
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		for _, err := range []error{s.Shutdown(ctx), <-served, n.Close()} {
			if err != nil {
				t.Error(err)
			}
		}
	})
	scheme := "http://"
	if c.TLSCert != "" {
		scheme = "https://"
	}
	e, err := loadgen.NewEndpoint(scheme+s.Addr().String(), anyCertificate)
	if err != nil {
		t.Fatal(err)
	}
	return &testServer{node: n, endpoint: e, port: s.Addr().(*net.TCPAddr).Port}
}

func (d *testServer) dial(t *testing.T) *client {
	t.Helper()
	return dial(t, d.endpoint)
}

// client is a connection that sends requests without allocating.
type client struct {
	t    *testing.T
	conn *loadgen.Conn
	out  []byte
}

func dial(t *testing.T, e *loadgen.Endpoint) *client {
	t.Helper()
	c, err := e.Dial(context.Background(), timeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &client{t: t, conn: c, out: make([]byte, 0, 1024)}
}

const tail = " HTTP/1.1\r\nHost: localhost\r\n\r\n"

// get sends a GET request. The returned body is valid until the next request.
func (c *client) get(path ...[]byte) []byte {
	c.write(path...)
	a, err := c.conn.Do(c.out, false)
	if err != nil || a.Status != 200 {
		c.t.Fatalf("%s: %d %s %v", c.out, a.Status, a.Body, err)
	}
	return a.Body
}

func (c *client) write(path ...[]byte) {
	c.out = append(c.out[:0], "GET "...)
	for _, p := range path {
		c.out = append(c.out, p...)
	}
	c.out = append(c.out, tail...)
}

// Counts allocations from socket to socket: HTTP, the handler, the log, the lock table and the
// response. It runs with one and two CPUs, because batching and pools behave differently.
func TestEndToEndAllocations(t *testing.T) {
	for _, procs := range []int{1, 2} {
		t.Run(fmt.Sprintf("GOMAXPROCS=%d", procs), func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
			acquire, release := newCycles(startServer(t).dial(t), 1000).fewestAllocations()
			endToEndAcquire.check(t, acquire)
			endToEndRelease.check(t, release)
		})
	}
}

// cycles acquires and releases locks on one connection without allocating.
type cycles struct {
	c     *client
	names []string
	keys  [][]byte
}

func newCycles(c *client, n int) *cycles {
	p := &cycles{c: c}
	for i := range n {
		p.names = append(p.names, fmt.Sprintf("/getLock/lock-%d", i))
		p.keys = append(p.keys, make([]byte, harness.KeyLength))
	}
	return p
}

func (p *cycles) acquire() {
	for i, name := range p.names {
		if n := copy(p.keys[i], p.c.get([]byte(name))); n != harness.KeyLength {
			p.c.t.Fatalf("%s was not granted", name)
		}
	}
}

func (p *cycles) release() {
	for i, name := range p.names {
		if got := p.c.get([]byte("/releaseLock"), []byte(name[len("/getLock"):]), []byte("/"), p.keys[i]); string(got) != "released" {
			p.c.t.Fatalf("%s was not released: %s", name, got)
		}
	}
}

// fewestAllocations returns the allocations per acquire and per release.
func (p *cycles) fewestAllocations() (acquire, release float64) {
	p.acquire() // warm up the pools
	p.release()
	acquire, release = math.MaxFloat64, math.MaxFloat64
	for range 3 { // take the minimum, because a GC empties the pools
		acquire = min(acquire, p.allocations(p.acquire))
		release = min(release, p.allocations(p.release))
	}
	return acquire, release
}

// allocations returns the process's allocations per lock while f runs.
func (p *cycles) allocations(f func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(len(p.names))
}
