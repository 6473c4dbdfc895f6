package httpserver_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// TestHangingUpLeavesTheQueue closes the connections of waiting clients of each kind.
func TestHangingUpLeavesTheQueue(t *testing.T) {
	for _, c := range []struct{ what, request string }{
		{"seed", "GET /getLock/q?timeout=60 HTTP/1.1\r\nHost: localhost\r\n\r\n"},
		{"classic", "GET /getlock?lockname=q&timeout=-1 HTTP/1.1\r\nHost: localhost\r\n\r\n"},
		{"v1", "POST /v1/locks/q HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 11\r\n\r\n{\"wait\":60}"},
		{"old", "GET /getLock/q?timeout=60 HTTP/1.0\r\n\r\n"},
	} {
		t.Run(c.what, func(t *testing.T) {
			srv := servertest.Start(t)
			holder := srv.Acquire("q")
			conn := srv.Dial()
			if _, err := io.WriteString(conn, c.request); err != nil {
				t.Fatal(err)
			}
			srv.AwaitWaiters("q", 1)
			left := time.Now()
			_ = conn.Close()
			srv.AwaitWaiters("q", 0)
			if late := time.Since(left); late > servertest.Timeout/6 {
				t.Errorf("it left the queue after %v", late)
			}
			srv.Want(200, "released", "GET", "/releaseLock/q/"+holder, "")
			// Nobody was granted the lock: it is free for the next one.
			srv.Acquire("q")
			if log := srv.Logs.String(); strings.Contains(log, "a request failed") {
				t.Errorf("a client that leaves is no mistake of the server: %s", log)
			}
		})
	}
}

// TestResetHTTP2StreamLeavesTheQueue cancels one stream of a connection that lives on.
func TestResetHTTP2StreamLeavesTheQueue(t *testing.T) {
	srv := servertest.Start(t)
	useHTTP2(srv)
	holder := srv.Acquire("q")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := srv.Request(ctx, "GET", "/getLock/q?timeout=60", "")
		ended <- err
	}()
	srv.AwaitWaiters("q", 1)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	srv.AwaitWaiters("q", 0)
	srv.Want(200, "released", "GET", "/releaseLock/q/"+holder, "")
	srv.Acquire("q")
}

// overHTTP2 makes the client speak HTTP/2 without TLS.
func useHTTP2(srv *servertest.Server) {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	srv.Transport = &http.Transport{Protocols: &p}
}

func TestHTTP2(t *testing.T) {
	srv := servertest.Start(t)
	useHTTP2(srv)
	key := srv.Acquire("a")
	srv.OK("POST", "/v1/locks/b", `{"ttl":10}`)
	srv.Problem(413, httpserver.CodeBodyTooLarge, "POST", "/v1/locks/a", `{"metadata":"`+strings.Repeat("x", httpserver.MaxBody)+`"}`)
	// More waiters than one HTTP/1 connection could carry, parked on one connection.
	const n = 50
	got := make(chan string, n)
	for range n {
		go func() {
			a, err := srv.Request(t.Context(), "GET", "/getLock/a?timeout=60", "")
			if err != nil {
				t.Error(err)
				got <- ""
				return
			}
			got <- a.Body
		}()
	}
	srv.AwaitWaiters("a", n)
	for range n {
		srv.Want(200, "released", "GET", "/releaseLock/a/"+key, "")
		key = <-got
		if !servertest.KeyPattern.MatchString(key) {
			t.Fatalf("a waiter got %q", key)
		}
	}
}

// TestUndeliveredGrantIsReleased lets the client vanish between the grant and its answer.
func TestUndeliveredGrantIsReleased(t *testing.T) {
	for _, path := range []string{"/getLock/u", "/getLock/u?timeout=10", "/getlock?lockname=u"} {
		srv := servertest.Start(t)
		w := &servertest.BrokenWriter{ResponseRecorder: httptest.NewRecorder()}
		r := httptest.NewRequestWithContext(t.Context(), "GET", path, http.NoBody)
		r.Host = "localhost"
		srv.Server.ServeHTTP(w, r)
		srv.Await("release", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 && tb.Stats().LastToken == 1 })
		if n := srv.Backend.Abandoned.Load(); n != 1 {
			t.Errorf("%s: abandoned %d times", path, n)
		}
	}
}

func TestGrantForDepartedClientIsReleased(t *testing.T) {
	srv := servertest.Start(t)
	ctx, cancel := context.WithCancel(t.Context())
	srv.UseBackend(&leavesAfterGrant{srv.Backend, cancel})
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(ctx, "POST", "/v1/locks/u", http.NoBody)
	r.Host = "localhost"
	srv.Server.ServeHTTP(w, r)
	srv.Await("release", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 && tb.Stats().LastToken == 1 })
}

// A client may end its sending half right after the request, as `nc -N` does, and read the answer: the lock is its own.
// One that closes the connection is gone, and its grant is taken back.
func TestHalfClosedIsNotGone(t *testing.T) {
	srv := servertest.Start(t)
	conn := dialTCP(t, srv)
	_, _ = io.WriteString(conn, "GET /getLock/half HTTP/1.1\r\nHost: localhost\r\n\r\n")
	_ = conn.CloseWrite()
	answer, err := io.ReadAll(conn)
	if err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 200 OK") {
		t.Fatalf("answer %q, error %v", answer, err)
	}
	if n := srv.Backend.Abandoned.Load(); n != 0 {
		t.Errorf("abandoned %d times", n)
	}
	// Not each: the answer may have been on its way before the end of the connection was seen.
	for i := 0; srv.Backend.Abandoned.Load() == 0; i++ {
		if i == 5000 {
			t.Fatal("no grant was taken back")
		}
		conn := dialTCP(t, srv)
		_, _ = io.WriteString(conn, "GET /getLock/gone"+strconv.Itoa(i)+" HTTP/1.1\r\nHost: localhost\r\n\r\n")
		_ = conn.Close()
	}
}

func dialTCP(t *testing.T, srv *servertest.Server) *net.TCPConn {
	t.Helper()
	conn, ok := srv.Dial().(*net.TCPConn)
	if !ok {
		t.Fatal("not a TCP connection")
	}
	return conn
}

// leavesAfterGrant ends the client's connection as soon as its lock is granted.
type leavesAfterGrant struct {
	server.Backend
	leave context.CancelFunc
}

func (b *leavesAfterGrant) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	out, err := b.Backend.Acquire(ctx, a, p)
	b.leave()
	return out, err
}

// TestPipelined: requests on one connection are answered in order, one after the other.
func TestPipelined(t *testing.T) {
	srv := servertest.Start(t)
	one := "GET /getLock/p HTTP/1.1\r\nHost: localhost\r\n\r\n"
	last := "GET /getLock/p HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
	r := bufio.NewReader(strings.NewReader(srv.Raw(one + one + last)))
	var bodies []string
	for range 3 {
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		b, _ := io.ReadAll(res.Body)
		bodies = append(bodies, string(b))
	}
	if !servertest.KeyPattern.MatchString(bodies[0]) || bodies[1] != "false" || bodies[2] != "false" {
		t.Errorf("%q", bodies)
	}
}

func (b *leavesAfterGrant) AcquireOrPark(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, *node.Parked, error) {
	out, err := b.Acquire(ctx, a, p)
	return out, nil, err
}
