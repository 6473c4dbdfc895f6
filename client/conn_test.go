package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// FuzzReadSimple compares readSimple with net/http.
func FuzzReadSimple(f *testing.F) {
	for _, response := range []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\ncontent-length:2 \r\nDate: x\r\n\r\n{}HTTP/1.1 200",
		"HTTP/1.1 202 Accepted\r\nContent-Length: 5\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n{}",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
		"HTTP/1.1 200 OK\r\nX: y\r\n Content-Length: 2\r\n\r\n{}",
		"HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n",
		"HTTP/1.1 200\r\nContent-Length: +1\r\n\r\n{}",
		"HTTP/1.1 200 OK\nContent-Length: 2\n\r\n\r\n{}",
		"HTTP/1.1 20x OK\r\nContent-Length: 2\r\n\r\n{}",
		"HTTP/1.1 204 No\n\nContent\r\nContent-Length: 0\r\n\r\n",
		"HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n{}",
	} {
		f.Add([]byte(response))
	}
	f.Fuzz(func(t *testing.T, response []byte) {
		l := &httpConn{in: bufio.NewReader(bytes.NewReader(response))}
		_, _ = l.in.Peek(1)
		status, body := l.readSimple()
		if status == 0 {
			if whole, _ := io.ReadAll(l.in); !bytes.Equal(whole, response) {
				t.Fatalf("readSimple failed but consumed %q", response[:len(response)-len(whole)])
			}
			return
		}
		in := bufio.NewReader(bytes.NewReader(response))
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			return // net/http is stricter about header fields that do not matter here
		}
		want, err := io.ReadAll(resp.Body)
		if err != nil || status != resp.StatusCode || !bytes.Equal(body, want) || resp.Close {
			t.Fatalf("%d %q, net/http reads %d %q, close %v, %v", status, body, resp.StatusCode, want, resp.Close, err)
		}
		rest, _ := io.ReadAll(l.in)
		if wantRest, _ := io.ReadAll(in); !bytes.Equal(rest, wantRest) {
			t.Fatalf("got %q unread, but net/http leaves %q", rest, wantRest)
		}
	})
}

// countingServer starts an HTTP server that counts its connections.
func countingServer(t *testing.T, handle http.HandlerFunc) (s *httptest.Server, connections *atomic.Int64) {
	t.Helper()
	s, connections = httptest.NewUnstartedServer(handle), new(atomic.Int64)
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	return s, connections
}

func clientFor(t *testing.T, options []Option, servers ...*httptest.Server) *Client {
	t.Helper()
	var all []string
	for _, s := range servers {
		all = append(all, s.URL)
	}
	c, err := New(all, options...)
	if err != nil {
		t.Fatal(err)
	}
	c.balancer.preferred = 0
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestConnectionIsReused(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	s, connections := countingServer(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Host == "" || r.Header.Get("Authorization") != "Bearer secret" || r.URL.RawQuery != "a=b" || r.Header.Get("Lock-Key") != "k" {
			w.WriteHeader(http.StatusTeapot)
		}
		_, _ = w.Write(body) // a long body is sent chunked
	})
	c := clientFor(t, []Option{WithAPIKey("secret")}, s)
	for _, body := range []string{"", "{}", long, "{}", ""} {
		r := &request{method: http.MethodPost, path: "/x", query: "a=b", body: []byte(body), header: map[string]string{"Lock-Key": "k"}, retryTimeout: -1}
		if res := c.do(t.Context(), r, nil); res.response == nil || string(res.response.body) != body {
			t.Errorf("echo of %d bytes: wrong body or error %v", len(body), res.asError())
		}
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("got %d connections, want 1", n)
	}
	s.CloseClientConnections()
	c.balancer.endpoints[0].conns.idle[0].since = time.Time{} // force a health probe
	res := c.do(t.Context(), &request{method: http.MethodGet, path: "/x", retryTimeout: -1, once: true}, nil)
	if res.problem == nil || res.problem.Status != http.StatusTeapot || res.maybeApplied {
		t.Errorf("after the connection was closed: %+v", res)
	}
}

// If a pooled connection is slow, the request also goes to another endpoint, and the first response
// wins.
func TestSlowConnectionStillDeliversResponse(t *testing.T) {
	var slow atomic.Bool
	other := make(chan struct{})
	first, connections := countingServer(t, func(w http.ResponseWriter, r *http.Request) {
		if slow.Load() {
			<-other
		}
		_, _ = io.WriteString(w, "first")
	})
	release := sync.OnceFunc(func() { close(other) })
	second, _ := countingServer(t, func(_ http.ResponseWriter, r *http.Request) {
		release()
		<-r.Context().Done()
	})
	t.Cleanup(release)
	c := clientFor(t, []Option{WithTryTimeout(50 * time.Millisecond)}, first, second)
	for range 2 {
		res := c.do(t.Context(), &request{method: http.MethodGet, path: "/x", retryTimeout: -1}, nil)
		if res.response == nil || string(res.response.body) != "first" || res.maybeApplied != slow.Load() {
			t.Errorf("got %+v, %v; want the response of the first endpoint", res, res.asError())
		}
		slow.Store(true)
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("got %d connections, want 1", n)
	}
}

func TestCancelClosesConnection(t *testing.T) {
	asked := make(chan struct{})
	s, _ := countingServer(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			close(asked)
			<-r.Context().Done()
		}
	})
	c := clientFor(t, nil, s)
	if res := c.do(t.Context(), &request{method: http.MethodGet, path: "/x", retryTimeout: -1}, nil); res.response == nil {
		t.Fatal(res.asError())
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-asked; cancel() }()
	res := c.do(ctx, &request{method: http.MethodGet, path: "/wait", serverWait: time.Hour, retryTimeout: -1}, nil)
	if !res.ended || !res.maybeApplied || !errors.Is(res.err, context.Canceled) {
		t.Errorf("got the unexpected result %+v", res)
	}
}

// A dial that outlasts its request, as after a slow name lookup, serves the next one.
func TestCancelledRequestLeavesItsDialRunning(t *testing.T) {
	if !canProbe {
		t.Skip("this system has no connection pool")
	}
	s, _ := countingServer(t, echoProtocol)
	c := clientFor(t, nil, s)
	ctx, cancel := context.WithCancel(t.Context())
	pool, proceed := c.balancer.endpoints[0].conns, make(chan struct{})
	pool.dialer.ControlContext = func(dial context.Context, _, _ string, _ syscall.RawConn) error {
		cancel()
		select {
		case <-proceed:
		case <-dial.Done():
		}
		return dial.Err()
	}
	if res := c.do(ctx, &request{method: http.MethodPost, path: "/x", retryTimeout: -1}, nil); !res.ended || res.maybeApplied {
		t.Errorf("got %+v, want a cancelled request that was not sent", res)
	}
	close(proceed)
	if pool.dials.Wait(); len(pool.idle) != 1 {
		t.Errorf("the pool has %d connections, want 1", len(pool.idle))
	}
}
