package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// fixture is a fake server and the network that leads to it.
type fixture struct {
	t      *testing.T
	server *fakeServer
	net    *fakeNetwork

	// mayExpire allows leases to expire on the server. Otherwise that fails the test, because virtual
	// time passes unnoticed, and an expiry could be mistaken for a release.
	mayExpire bool
}

// inBubble runs a test in a synctest bubble, which also fails the test if it leaks a goroutine.
func inBubble(t *testing.T, f func(t *testing.T, b *fixture)) {
	t.Helper()
	// With several processors, the race detector occasionally crashes on a bubble's timers:
	// go.dev/issue/78156.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		s := newFakeServer()
		n := &fakeNetwork{server: s, flight: newGroup()}
		t.Cleanup(n.flight.wait)
		b := &fixture{t: t, server: s, net: n}
		f(t, b)

		if n := s.expired(); n > 0 && !b.mayExpire {
			t.Errorf("%d leases have expired, although the test has not set mayExpire", n)
		}
	})
}

var threeHosts = []string{"http://a", "http://b", "http://c"}

// client returns a client of three endpoints that tries host a first. It is closed with the test.
func (b *fixture) client(options ...Option) *Client {
	b.t.Helper()
	c := b.clientOf(threeHosts, options...)
	return c
}

func (b *fixture) clientOf(hosts []string, options ...Option) *Client {
	b.t.Helper()
	awake := func(c *config) error { c.suspended = func() time.Duration { return 0 }; return nil }
	options = append([]Option{WithHTTPClient(&http.Client{Transport: b.net}), awake}, options...)
	c, err := New(hosts, options...)
	if err != nil {
		b.t.Fatal(err)
	}
	c.balancer.preferred = 0
	// skip the cluster ID requests, which would disturb the counts
	c.balancer.all(func(e *endpoint) bool { e.clusterID = "test"; return true })
	b.t.Cleanup(func() {
		if err := c.Close(); err != nil {
			b.t.Error(err)
		}
	})
	return c
}

// suspendableClient returns a client, and a function that suspends its machine: the client's clock
// advances by d, but no timer fires.
func (b *fixture) suspendableClient(options ...Option) (_ *Client, suspend func(d time.Duration)) {
	b.t.Helper()
	var suspended atomic.Int64
	c := b.client(append(options, func(c *config) error {
		c.suspended = func() time.Duration { return time.Duration(suspended.Load()) }
		return nil
	})...)
	return c, func(d time.Duration) { suspended.Add(int64(d)) }
}

func (b *fixture) lock(c *Client, name string, options ...LockOption) *Lease {
	b.t.Helper()
	l, err := c.Lock(b.t.Context(), name, options...)
	if err != nil {
		b.t.Fatal(err)
	}
	return l
}

// wantErr checks that err matches all of the kinds.
func wantErr(t *testing.T, err error, kinds ...error) {
	t.Helper()
	for _, k := range kinds {
		if !errors.Is(err, k) {
			t.Errorf("got error %v, want %q", err, k)
		}
	}
}

// wantNot checks that err matches none of the kinds.
func wantNot(t *testing.T, err error, kinds ...error) {
	t.Helper()
	for _, k := range kinds {
		if errors.Is(err, k) {
			t.Errorf("got error %v, want it not to match %q", err, k)
		}
	}
}

func errorsAs(err error, target any) bool { return errors.As(err, target) }

func isDone(ctx context.Context) bool { return ctx.Err() != nil }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
