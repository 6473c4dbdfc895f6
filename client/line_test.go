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
	"testing"
	"time"
)

// FuzzGlance holds what is read at a glance against what net/http reads.
func FuzzGlance(f *testing.F) {
	for _, answer := range []string{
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
		f.Add([]byte(answer))
	}
	f.Fuzz(func(t *testing.T, answer []byte) {
		l := &line{in: bufio.NewReader(bytes.NewReader(answer))}
		_, _ = l.in.Peek(1)
		status, body := l.glance()
		if status == 0 {
			if whole, _ := io.ReadAll(l.in); !bytes.Equal(whole, answer) {
				t.Fatalf("%q was read", answer[:len(answer)-len(whole)])
			}
			return
		}
		in := bufio.NewReader(bytes.NewReader(answer))
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			return // it is stricter about lines that do not matter here
		}
		want, err := io.ReadAll(resp.Body)
		if err != nil || status != resp.StatusCode || !bytes.Equal(body, want) || resp.Close {
			t.Fatalf("%d %q, net/http reads %d %q, close %v, %v", status, body, resp.StatusCode, want, resp.Close, err)
		}
		rest, _ := io.ReadAll(l.in)
		if wantRest, _ := io.ReadAll(in); !bytes.Equal(rest, wantRest) {
			t.Fatalf("%q is left, and %q after net/http", rest, wantRest)
		}
	})
}

// lineServer is an HTTP server that counts its connections.
func lineServer(t *testing.T, handle http.HandlerFunc) (s *httptest.Server, connections *atomic.Int64) {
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

func lineClient(t *testing.T, options []Option, servers ...*httptest.Server) *Client {
	t.Helper()
	var all []string
	for _, s := range servers {
		all = append(all, s.URL)
	}
	c, err := New(all, options...)
	if err != nil {
		t.Fatal(err)
	}
	c.pool.preferred = 0
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestLineIsKept(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	s, connections := lineServer(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Host == "" || r.Header.Get("Authorization") != "Bearer secret" || r.URL.RawQuery != "a=b" || r.Header.Get("Lock-Key") != "k" {
			w.WriteHeader(http.StatusTeapot)
		}
		_, _ = w.Write(body) // a long one in chunks
	})
	c := lineClient(t, []Option{WithAPIKey("secret")}, s)
	for _, body := range []string{"", "{}", long, "{}", ""} {
		r := &request{method: http.MethodPost, path: "/x", query: "a=b", body: []byte(body), header: map[string]string{"Lock-Key": "k"}, patience: -1}
		if res := c.do(t.Context(), r, nil); res.answer == nil || string(res.answer.body) != body {
			t.Errorf("%d bytes were sent, and came back with %v", len(body), res.fault())
		}
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("%d connections", n)
	}
	s.CloseClientConnections()
	c.pool.endpoints[0].lines.idle[0].since = time.Time{} // so that the client looks
	res := c.do(t.Context(), &request{method: http.MethodGet, path: "/x", patience: -1}, nil)
	if res.problem == nil || res.problem.Status != http.StatusTeapot || res.unsure {
		t.Errorf("after the connection was closed: %+v", res)
	}
}

// A request that a kept connection does not answer in time goes to another endpoint, and the first answer counts.
func TestSlowLine(t *testing.T) {
	var slow atomic.Bool
	other := make(chan struct{})
	first, connections := lineServer(t, func(w http.ResponseWriter, r *http.Request) {
		if slow.Load() {
			<-other
		}
		_, _ = io.WriteString(w, "first")
	})
	release := sync.OnceFunc(func() { close(other) })
	second, _ := lineServer(t, func(_ http.ResponseWriter, r *http.Request) {
		release()
		<-r.Context().Done()
	})
	t.Cleanup(release)
	c := lineClient(t, []Option{WithTryTimeout(50 * time.Millisecond)}, first, second)
	for range 2 {
		res := c.do(t.Context(), &request{method: http.MethodGet, path: "/x", patience: -1}, nil)
		if res.answer == nil || string(res.answer.body) != "first" || res.unsure != slow.Load() {
			t.Errorf("it came to %+v, %v", res, res.fault())
		}
		slow.Store(true)
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("%d connections", n)
	}
}

func TestEndOfContextEndsLine(t *testing.T) {
	asked := make(chan struct{})
	s, _ := lineServer(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			close(asked)
			<-r.Context().Done()
		}
	})
	c := lineClient(t, nil, s)
	if res := c.do(t.Context(), &request{method: http.MethodGet, path: "/x", patience: -1}, nil); res.answer == nil {
		t.Fatal(res.fault())
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-asked; cancel() }()
	res := c.do(ctx, &request{method: http.MethodGet, path: "/wait", answerIn: time.Hour, patience: -1}, nil)
	if !res.ended || !res.unsure || !errors.Is(res.err, context.Canceled) {
		t.Errorf("it came to %+v", res)
	}
}
