package httpserver_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/test/memnet"
)

func TestDisconnectLeavesTheQueue(t *testing.T) {
	for _, c := range []struct{ what, request string }{
		{"text", "GET /getLock/q?timeout=60 HTTP/1.1\r\nHost: localhost\r\n\r\n"},
		{"classic", "GET /getlock?lockname=q&timeout=-1 HTTP/1.1\r\nHost: localhost\r\n\r\n"},
		{"v1", "POST /v1/locks/q HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 11\r\n\r\n{\"wait\":60}"},
		{"old", "GET /getLock/q?timeout=60 HTTP/1.0\r\n\r\n"},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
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
					t.Errorf("the waiter left the queue only after %v", late)
				}
				srv.Want(200, "released", "GET", "/releaseLock/q/"+holder, "")
				// The lock was not granted to the departed waiter.
				srv.Acquire("q")
				if log := srv.Logs.String(); strings.Contains(log, "internal error") {
					t.Errorf("a disconnect was logged as an internal error: %s", log)
				}
			})
		})
	}
}

// One stream is cancelled while its connection stays open.
func TestResetHTTP2StreamLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
	})
}

// useHTTP2 makes the client use HTTP/2 without TLS.
func useHTTP2(srv *servertest.Server) {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	srv.Transport = &http.Transport{Protocols: &p, DialContext: srv.DialContext}
}

func TestHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		useHTTP2(srv)
		key := srv.Acquire("a")
		srv.OK("POST", "/v1/locks/b", `{"ttl":10}`)
		srv.Problem(413, httpserver.CodeBodyTooLarge, "POST", "/v1/locks/a", `{"metadata":"`+strings.Repeat("x", httpserver.MaxBody)+`"}`)
		// Many waiters share one connection.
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
	})
}

// The connection fails between the grant and its response.
func TestUndeliveredGrantIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, path := range []string{"/getLock/u", "/getLock/u?timeout=10", "/getlock?lockname=u"} {
			srv := servertest.Start(t)
			w := &servertest.BrokenWriter{ResponseRecorder: httptest.NewRecorder()}
			r := httptest.NewRequestWithContext(t.Context(), "GET", path, http.NoBody)
			r.Host = "localhost"
			srv.Server.ServeHTTP(w, r)
			srv.Await("release", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 && tb.Stats().LastToken == 1 })
			if n := srv.Backend.Abandoned.Load(); n != 1 {
				t.Errorf("%s: got %d abandoned grants", path, n)
			}
		}
	})
}

func TestGrantForDepartedClientIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		ctx, cancel := context.WithCancel(t.Context())
		srv.UseBackend(&leavesAfterGrant{srv.Backend, cancel})
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(ctx, "POST", "/v1/locks/u", http.NoBody)
		r.Host = "localhost"
		srv.Server.ServeHTTP(w, r)
		srv.Await("release", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 && tb.Stats().LastToken == 1 })
	})
}

// leavesAfterFlush is the connection of a client that disconnects as soon as it has the response.
type leavesAfterFlush struct {
	*httptest.ResponseRecorder
	leave func()
}

func (w leavesAfterFlush) Flush() {
	w.ResponseRecorder.Flush()
	w.leave()
}

func TestDisconnectAfterTheResponseKeepsTheGrant(t *testing.T) {
	for _, target := range []string{"/getLock/a", "/getLock/a?timeout=60"} {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t)
			ctx, cancel := context.WithCancel(t.Context())
			w := leavesAfterFlush{httptest.NewRecorder(), cancel}
			r := httptest.NewRequestWithContext(ctx, "GET", target, http.NoBody)
			r.Host = "localhost"
			srv.Server.ServeHTTP(w, r)
			if w.Code != http.StatusOK || !w.Flushed {
				t.Fatalf("%s: got status %d, flushed %v", target, w.Code, w.Flushed)
			}
			synctest.Wait()
			srv.Want(200, "false", "GET", "/getLock/a", "")
		})
	}
}

// A client that does not wait may half-close right after its request, as "nc -N" does, and still
// gets the lock.
func TestHalfCloseKeepsAnImmediateGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if !netutil.SeesHangups {
			t.Skip("this platform cannot detect that a client has closed its connection")
		}
		srv := servertest.Start(t)
		conn := dialTCP(t, srv)
		srv.UseBackend(&leavesAfterGrant{srv.Backend, func() { _ = conn.CloseWrite() }})
		servertest.Send(t, conn, "GET /getLock/a HTTP/1.1\r\nHost: localhost\r\n\r\n")
		response, err := io.ReadAll(conn)
		if err != nil || !strings.HasPrefix(string(response), "HTTP/1.1 200 OK") {
			t.Fatalf("got %q, %v, want a 200 response", response, err)
		}
		if n := srv.Backend.Abandoned.Load(); n != 0 {
			t.Errorf("got %d abandoned grants", n)
		}
	})
}

func TestFullCloseRevokesAnImmediateGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if !netutil.SeesHangups {
			t.Skip("this platform cannot detect that a client has closed its connection")
		}
		srv := servertest.Start(t)
		conn := srv.Dial()
		srv.UseBackend(&leavesAfterGrant{srv.Backend, func() { _ = conn.Close() }})
		servertest.Send(t, conn, "GET /getLock/a HTTP/1.1\r\nHost: localhost\r\n\r\n")
		srv.Await("release", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 && tb.Stats().LastToken == 1 })
		if n := srv.Backend.Abandoned.Load(); n != 1 {
			t.Errorf("got %d abandoned grants, want 1", n)
		}
	})
}

func dialTCP(t *testing.T, srv *servertest.Server) *memnet.Conn {
	t.Helper()
	conn, ok := srv.Dial().(*memnet.Conn)
	if !ok {
		t.Fatal("not a TCP connection")
	}
	return conn
}

// leavesAfterGrant disconnects the client as soon as its lock is granted.
type leavesAfterGrant struct {
	server.Backend
	leave context.CancelFunc
}

func (b *leavesAfterGrant) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	out, err := b.Backend.Acquire(ctx, a, p)
	b.leave()
	return out, err
}

// Pipelined requests are served in order.
func TestPipelined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
			t.Errorf("unexpected result: %q", bodies)
		}
	})
}

func (b *leavesAfterGrant) AcquireOrPark(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, *node.Parked, error) {
	out, err := b.Acquire(ctx, a, p)
	return out, nil, err
}
