package service_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
)

// timeout guards a test against a hang.
const timeout = time.Minute

// promptly is shorter than any TTL in these tests, so that an expiry cannot pass for a release.
const promptly = 2 * time.Second

// partitionable is a node that can simulate a network partition and slow responses.
type partitionable struct {
	*node.Node
	partitioned atomic.Bool
	opened      atomic.Int64
	slow        atomic.Bool           // delays the response to an acquire
	lag         atomic.Bool           // releases take a second
	renewalLag  atomic.Bool           // renewals of sessions take a second
	releaseErr  atomic.Pointer[error] // fails releases
	readsFail   atomic.Bool

	// afterAcquire, if not nil, is called before an acquire returns. Its error replaces the result.
	afterAcquire func() error
	// beforeResend, if not nil, makes the node propose each acquire twice, as after a failover. It is
	// called in between.
	beforeResend func()
}

func (b *partitionable) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	out, err := b.Node.Acquire(ctx, a, p)
	if b.beforeResend != nil {
		b.beforeResend()
		out, err = b.Node.Acquire(ctx, a, p)
	}
	for b.slow.Load() {
		time.Sleep(time.Millisecond)
	}
	if b.afterAcquire != nil {
		if err := b.afterAcquire(); err != nil {
			return locktable.Outcome{}, err
		}
	}
	return out, err
}

func (b *partitionable) Read(ctx context.Context, f func(*locktable.Table, locktable.Time)) error {
	if b.readsFail.Load() {
		return node.ErrUnavailable
	}
	return b.Node.Read(ctx, f)
}

func (b *partitionable) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	if (c.GetRelease() != nil && b.lag.Load()) || (c.GetRenewSession() != nil && b.renewalLag.Load()) {
		time.Sleep(time.Second) // virtual
	}
	if b.partitioned.Load() {
		return locktable.Outcome{}, node.ErrUnavailable
	}
	if err := b.releaseErr.Load(); err != nil && c.GetRelease() != nil {
		return locktable.Outcome{}, *err
	}
	if c.GetOpenSession() != nil {
		b.opened.Add(1)
	}
	return b.Node.Propose(ctx, c)
}

// testServer is the example frontend on top of a node.
type testServer struct {
	lineFrontend
	t    *testing.T
	node *partitionable
	pipe bool // use pipes, where a disconnect cannot be watched

	undelivered atomic.Int64 // how many grants the service has reported as revoked
}

func startServer(t *testing.T, pipe bool) *testServer {
	t.Helper()
	n, err := node.Open(t.Context(), node.Config{})
	if err != nil {
		t.Fatal(err)
	}
	b := &partitionable{Node: n}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	s := &testServer{t: t, node: b, pipe: pipe}
	s.svc = service.New(b, func() { s.undelivered.Add(1) })
	return s
}

// testClient is one connection to a testServer.
type testClient struct {
	net.Conn
	t     *testing.T
	lines *bufio.Reader
	ended chan struct{} // closed when the frontend has returned
}

func (s *testServer) dial() *testClient {
	s.t.Helper()
	client, server := s.connect()
	c := &testClient{Conn: client, t: s.t, lines: bufio.NewReader(client), ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		defer server.Close()
		s.serve(service.NewConn(server))
	}()
	s.t.Cleanup(func() {
		_ = client.Close()
		<-c.ended
	})
	return c
}

func (s *testServer) connect() (client, server net.Conn) {
	if s.pipe {
		return net.Pipe()
	}
	var network memnet.Network
	ln, err := network.Listen("127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	defer ln.Close()
	if client, err = network.DialContext(s.t.Context(), "tcp", ln.Addr().String()); err != nil {
		s.t.Fatal(err)
	}
	if server, err = ln.Accept(); err != nil {
		s.t.Fatal(err)
	}
	_ = client.SetDeadline(time.Now().Add(timeout))
	return client, server
}

func (c *testClient) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
}

func (c *testClient) next() string {
	c.t.Helper()
	line, err := c.lines.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSuffix(line, "\n")
}

// expect sends a line and checks the prefix of the response.
func (c *testClient) expect(line, want string) {
	c.t.Helper()
	c.send(line + "\n")
	if got := c.next(); !strings.HasPrefix(got, want) {
		c.t.Errorf("%s: %q, want %q", line, got, want)
	}
}

// lock returns the state of a lock.
func (s *testServer) lock(name string) (l locktable.LockInfo) {
	s.t.Helper()
	if err := s.node.Read(s.t.Context(), func(t *locktable.Table, _ locktable.Time) { l, _ = t.Lock(name, 1) }); err != nil {
		s.t.Fatal(err)
	}
	return l
}

// stats returns the counts of the lock table.
func (s *testServer) stats() (stats locktable.Stats) {
	s.t.Helper()
	if err := s.node.Read(s.t.Context(), func(t *locktable.Table, _ locktable.Time) { stats = t.Stats() }); err != nil {
		s.t.Fatal(err)
	}
	return stats
}

func (s *testServer) until(what string, ok func() bool) {
	s.t.Helper()
	deadline := time.After(promptly)
	for !ok() {
		select {
		case <-time.After(time.Millisecond):
		case <-deadline:
			s.t.Fatalf("%s: not within %v", what, promptly)
		}
	}
}

// onBoth runs f over emulated sockets and over pipes, where only a read detects a disconnect.
func onBoth(t *testing.T, f func(t *testing.T, s *testServer)) {
	for _, pipe := range []bool{false, true} {
		t.Run(fmt.Sprintf("pipe=%t", pipe), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, startServer(t, pipe)) })
		})
	}
}

// inBubble runs f against the example frontend on a fake clock.
func inBubble(t *testing.T, f func(t *testing.T, s *testServer)) {
	synctest.Test(t, func(t *testing.T) { f(t, startServer(t, true)) })
}

// closedAfter returns how long the server takes to close the connection.
func (c *testClient) closedAfter() time.Duration {
	c.t.Helper()
	start := time.Now()
	_ = c.SetReadDeadline(start.Add(time.Hour))
	if _, err := c.lines.ReadByte(); !errors.Is(err, io.EOF) {
		c.t.Errorf("the connection did not end: %v", err)
	}
	return time.Since(start)
}

// client returns a Client for calling the service directly.
func (s *testServer) client() service.Client {
	client, server := s.connect()
	s.t.Cleanup(func() { _ = errors.Join(client.Close(), server.Close()) })
	return service.NewConn(server)
}

// codeOf returns the code of an error, or "" for nil.
func codeOf(err error) apierr.Code {
	if err == nil {
		return ""
	}
	return apierr.From(err).Code
}
