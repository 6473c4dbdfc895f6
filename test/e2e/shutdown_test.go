//go:build linux

package e2e

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// On shutdown, waiters get a 503, and they keep their queue positions when they reconnect.
func TestGracefulStopKeepsQueuePositions(t *testing.T) {
	t.Parallel()
	const name, waiters = canaryName + "Graceful", 5
	s := start(t, options{raced: true})
	holder := s.acquire(name, request{Key: newKey(), TTL: 600})
	queue := s.startWaiters(name, waiters, request{TTL: 600, Wait: 300})
	s.stop()
	for i, p := range queue {
		r := p.result(t, soon)
		if q := problemOf(t, r, http.StatusServiceUnavailable); q.Code != "unavailable" || r.header.Get("Retry-After") == "" {
			t.Errorf("waiter %d got %v, Retry-After %q", i, r, r.header.Get("Retry-After"))
		}
	}

	s = s.restart()
	s.awaitQueue(name, waiters, soon) // before any waiter has reconnected
	again := make([]*waiter, waiters)
	for i := waiters - 1; i >= 0; i-- {
		again[i] = s.startWaiter(name, request{Key: queue[i].key, TTL: 600, Wait: 300})
	}
	s.release(name, holder.Key)
	last := holder.Token
	for i, p := range again {
		g := decode[grant](t, p.result(t, soon))
		if g.Token <= last {
			t.Errorf("waiter %d has token %d after %d", i, g.Token, last)
		}
		last = g.Token
		s.release(name, g.Key)
	}
}

// Text API waiters have no lock key to reconnect with, so they get a 503 and leave the queue.
func TestGracefulStopDropsTextAPIWaiters(t *testing.T) {
	t.Parallel()
	const name = canaryName + "TextStop"
	s := start(t, options{})
	key := s.textGet("/getLock/" + name + "/600")
	response := make(chan reply, 1)
	go func() { response <- s.get("/getLock/" + name + "?timeout=300") }()
	s.awaitQueue(name, 1, soon)
	s.stop()
	r := <-response
	if r.status != http.StatusServiceUnavailable || r.header.Get("Retry-After") == "" || !r.isGetLockError() {
		t.Errorf("a waiter got %v", r)
	}
	s = s.restart()
	s.awaitQueue(name, 0, soon)
	if got := s.textGet("/releaseLock/" + name + "/" + key); got != "released" {
		t.Errorf("release: %q", got)
	}
}

// Under load, SIGTERM makes the server exit with 0, and every acknowledged write survives.
func TestGracefulStopUnderLoad(t *testing.T) {
	t.Parallel()
	s := start(t, options{raced: true})
	worked := make(chan *workload, 1)
	go func() { worked <- drive(s) }()
	s.awaitRequests(400)
	s.stop()
	w := <-worked
	if len(w.acks) == 0 {
		t.Fatal("nothing was acknowledged")
	}
	w.verify(t, s.restart())
}

// awaitRequests waits until the server has logged n requests.
func (s *server) awaitRequests(n int) {
	s.t.Helper()
	harness.Eventually(s.t, fmt.Sprintf("%d requests", n), func() bool { return strings.Count(s.err.String(), `"msg":"request"`) >= n })
}

// halfRequest sends an incomplete request, and waits until the server has accepted its connection.
func (s *server) halfRequest() net.Conn {
	s.t.Helper()
	before := s.metric("doubledutch_connections")
	conn := s.dial()
	_, err := fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{", lockPath(canaryName+"Half"))
	if err != nil {
		s.t.Fatal(err)
	}
	harness.Eventually(s.t, "the server has the connection", func() bool { return s.metric("doubledutch_connections") > before })
	return conn
}

// dial opens a connection that is closed when the test ends.
func (s *server) dial() net.Conn {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.host())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (s *server) awaitLog(text string) {
	s.t.Helper()
	harness.Eventually(s.t, "the log says "+text, func() bool { return s.hasLogged(text) })
}

// A request that is in flight at SIGTERM completes.
func TestGracefulStopCompletesInFlightRequests(t *testing.T) {
	t.Parallel()
	s := start(t, options{raced: true, args: []string{"--shutdown-timeout", "1h"}})
	conn := s.halfRequest()
	s.signal(syscall.SIGTERM)
	s.awaitLog(`"msg":"stopping"`)
	key := newKey()
	rest := fmt.Sprintf(`"key":%q,"ttl":600`, key)
	if _, err := fmt.Fprintf(conn, "%s%s}", rest, strings.Repeat(" ", 100-len(rest)-2)); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if code := s.exit(soon); code != exitcode.OK {
		t.Errorf("the server exited with %d", code)
	}
	s = s.restart()
	if held := s.show(canaryName + "Half").Held; held != (resp.StatusCode == http.StatusOK) || resp.StatusCode != http.StatusOK {
		t.Errorf("the in-flight request got status %d; held after the restart: %v", resp.StatusCode, held)
	}
}

func TestSecondSignalExitsImmediately(t *testing.T) {
	t.Parallel()
	s := start(t, options{args: []string{"--shutdown-timeout", "10m"}})
	s.halfRequest() // blocks the graceful shutdown
	s.signal(syscall.SIGTERM)
	s.awaitLog(`"msg":"stopping"`)
	s.signal(syscall.SIGINT)
	if code := s.exit(soon); code != exitcode.Interrupted {
		t.Errorf("the server exited with %d, want %d", code, exitcode.Interrupted)
	}
}

func TestShutdownTimeout(t *testing.T) {
	t.Parallel()
	s := start(t, options{args: []string{"--shutdown-timeout", "400ms"}})
	g := s.acquire(canaryName, request{Key: newKey(), TTL: 600})
	s.halfRequest()
	watch := stall.Start()
	s.signal(syscall.SIGTERM)
	if code := s.exit(soon); code != exitcode.OK && code != exitcode.Failure {
		t.Errorf("the server exited with %d", code)
	}
	if took := watch.Running(); took > 9*time.Second {
		t.Errorf("the shutdown took %v, which is close to the default timeout", took)
	}
	s = s.restart()
	if view := s.show(canaryName); !view.Held || view.Holders[0].Token != g.Token {
		t.Errorf("after the restart: %+v", view)
	}
}
