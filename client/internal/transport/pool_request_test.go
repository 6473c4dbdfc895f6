package transport

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/tlstest"
)

// The pool writes a request without escaping, so a line break in it would add a header.
func TestPoolLeavesUnusualTextToNetHTTP(t *testing.T) {
	const injected = "x\r\nInjected: 1"
	pool := endpointOf(t, tlstest.Start(t, tlstest.EchoProtocol, nil)).pool
	if !pool.canSend(&Request{Path: "/x"}) {
		t.Fatal("the pool does not send a plain request")
	}

	for _, req := range []Request{
		{Path: "/" + injected},
		{Path: "/x#y"},
		{Path: "/ü"},
		{Path: "/x", Query: injected},
		{Path: "/x", Key: injected},
		{Path: "/x", Bearer: injected},
		{Path: "/x", Header: map[string]string{"Lock-Session": injected}},
	} {
		if pool.canSend(&req) {
			t.Errorf("the pool would send %+v", req)
		}
	}
}

// Those bytes would be taken for the response to the next request.
func TestConnectionWithUnreadInputIsNotReused(t *testing.T) {
	e := endpointOf(t, tlstest.Start(t, tlstest.EchoProtocol, nil))
	wantFetch(t, e, Request{}, "HTTP/1.1")
	conn := e.pool.idle[0]
	stray := strings.NewReader("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nstray")
	conn.reader = bufio.NewReader(io.MultiReader(stray, conn.reader))
	if _, err := conn.reader.Peek(1); err != nil {
		t.Fatal(err)
	}

	wantFetch(t, e, Request{}, "HTTP/1.1")
}

// The final response would otherwise be taken for the response to the next request.
func TestInformationalResponseIsSkipped(t *testing.T) {
	e := endpointOf(t, tlstest.Start(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		tlstest.EchoProtocol(w, r)
	}, nil))

	wantFetch(t, e, Request{}, "HTTP/1.1")
}

// Its late response would be taken for the response to the next request.
func TestConnectionIsClosedIfItsResponseIsOverdue(t *testing.T) {
	e := endpointOf(t, tlstest.Start(t, tlstest.EchoProtocol, nil))
	wantFetch(t, e, Request{}, "HTTP/1.1")
	req := &Request{Method: http.MethodGet, Path: "/x"}
	conn := e.Idle(req)

	_, err := conn.Finish(req, time.Now().Add(-time.Second), nil, conn.CloseOn(t.Context()))

	if err == nil || !conn.closed.Load() {
		t.Errorf("got the error %v, and the connection is closed: %t", err, conn.closed.Load())
	}
}

// A proxy may have forwarded the request before it sent this response.
func TestOnlyTheServersOwnRejectionIsSentAgain(t *testing.T) {
	p := &pool{tls: newPoolTLS(nil, "")}
	p.tls.fallbackUntil.Store(new(time.Now().Add(time.Hour)))

	if p.yieldToFallback(&http.Response{StatusCode: http.StatusServiceUnavailable, Close: true}, []byte("no backend")) {
		t.Error("the request would be sent again through net/http")
	}
}
