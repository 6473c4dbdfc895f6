package conformance

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync"
	"syscall"
	"testing"
)

// A fault is what the proxy does to requests instead of just forwarding them.
type fault struct {
	Kind   string // a key of cannedResponses, or one of the cases in ServeHTTP; "" forwards
	Method string // affects only requests with this method; "" affects all
	Times  int    // affects only this many requests; 0 affects all
}

type cannedResponse struct {
	status            int
	contentType, body string
}

// cannedResponses are the faults in which the proxy responds without contacting the server.
var cannedResponses = map[string]cannedResponse{
	"page_200":   {200, "text/html", "<html><title>Back soon</title></html>"},
	"json_200":   {200, "application/json", `{"status":"ok"}`},
	"page_403":   {403, "text/html", "<html><title>Blocked by policy</title></html>"},
	"page_502":   {502, "text/html", "<html><title>No healthy upstream</title></html>"},
	"https_only": {400, "text/plain", "Client sent an HTTP request to an HTTPS server.\n"},
	"no_leader": {503, "application/problem+json", `{"type":"urn:doubledutch:problem:unavailable",` +
		`"title":"unavailable","status":503,"code":"unavailable","detail":"There is no leader."}`},
}

// http2Settings is the empty SETTINGS frame with which an HTTP/2-only server opens a connection.
const http2Settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// A proxy is an HTTP reverse proxy that injects faults. It refuses connections until listen is
// called, but owns its port from the start.
type proxy struct {
	address string
	socket  *os.File
	server  *http.Server
	forward *httputil.ReverseProxy

	mu    sync.Mutex // guards the fields below
	fault fault
	// Connections from before the current generation are dead: requests on them meet deadFault.
	generation   int
	deadFault    string
	deadRequests int
	// While barrier is open, requests wait until missing more have arrived.
	barrier chan struct{}
	missing int
}

type generationKey struct{}

func newProxy(t *testing.T, target string) *proxy {
	t.Helper()
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.CloseOnExec(fd)
	syscall.ForkLock.RUnlock()
	check(t, err)
	check(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := syscall.Getsockname(fd)
	check(t, err)
	upstream, err := url.Parse(target)
	check(t, err)

	quiet := log.New(io.Discard, "", 0)
	p := &proxy{
		address: fmt.Sprintf("127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port),
		socket:  os.NewFile(uintptr(fd), "proxy"),
		forward: &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(upstream) }, ErrorLog: quiet},
	}
	p.server = &http.Server{Handler: p, ErrorLog: quiet, ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
		p.mu.Lock()
		defer p.mu.Unlock()
		return context.WithValue(ctx, generationKey{}, p.generation)
	}}
	t.Cleanup(func() { _, _ = p.server.Close(), p.socket.Close() })
	return p
}

func (p *proxy) listen(t *testing.T) {
	t.Helper()
	check(t, syscall.Listen(int(p.socket.Fd()), 128))
	listener, err := net.FileListener(p.socket)
	check(t, err)
	go func() { _ = p.server.Serve(listener) }()
}

func (p *proxy) inject(f fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = f
}

// killConnections makes every existing connection meet the given kind of fault from now on.
func (p *proxy) killConnections(kind string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.generation++
	p.deadFault = kind
}

// holdUntil delays requests until n are in flight, which makes a client open n connections.
func (p *proxy) holdUntil(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.barrier, p.missing = make(chan struct{}), n
}

// admit returns the kind of fault that r meets, and the barrier that it has to wait for, if any.
func (p *proxy) admit(r *http.Request) (kind string, barrier <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.missing > 0 {
		if p.missing--; p.missing == 0 {
			close(p.barrier)
		}
		return "", p.barrier
	}
	if r.Context().Value(generationKey{}) != p.generation {
		p.deadRequests++
		return p.deadFault, nil
	}
	if p.fault.Method != "" && p.fault.Method != r.Method {
		return "", nil
	}
	kind = p.fault.Kind
	if p.fault.Times--; p.fault.Times == 0 {
		p.fault = fault{}
	}
	return kind, nil
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	kind, barrier := p.admit(r)
	if barrier != nil {
		select {
		case <-barrier:
		case <-r.Context().Done():
		}
	}
	switch kind {
	case "":
		p.forward.ServeHTTP(w, r)
	case "silent":
		_, _ = io.Copy(io.Discard, r.Body) // net/http notices a disconnect only after the body
		<-r.Context().Done()
	case "reset":
		panic(http.ErrAbortHandler)
	case "lose_response":
		p.forward.ServeHTTP(discardResponse{}, r)
		panic(http.ErrAbortHandler)
	case "http2_only":
		_, _ = io.Copy(io.Discard, r.Body)
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(conn, http2Settings)
			_ = conn.Close()
		}
	default:
		canned := cannedResponses[kind]
		w.Header().Set("Content-Type", canned.contentType)
		w.WriteHeader(canned.status)
		_, _ = io.WriteString(w, canned.body)
	}
}

type discardResponse struct{}

func (discardResponse) Header() http.Header         { return http.Header{} }
func (discardResponse) Write(b []byte) (int, error) { return len(b), nil }
func (discardResponse) WriteHeader(int)             {}
