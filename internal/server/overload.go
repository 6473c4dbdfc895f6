package server

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

// lastRequestTimeout is how long a rejected client has to send its request. It gets a response
// either way.
const lastRequestTimeout = time.Second

// rejectConn serves a connection that exceeds a connection limit. Health probes get their normal
// response: an orchestrator opens a new connection for each probe and would restart the server if
// they failed, which only moves the load to the next node. Other requests get an error that names
// the limit.
func (s *Server) rejectConn(nc net.Conn, perIP bool) {
	if s.cert != nil {
		secure := tls.Server(nc, s.cert.Config("http/1.1"))
		defer func() { _ = secure.CloseWrite() }()
		nc = secure
	}
	_ = nc.SetReadDeadline(time.Now().Add(lastRequestTimeout))
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(nc, httpserver.MaxHeader)))
	response := tooManyConnections(perIP)
	if err == nil && (r.URL.Path == "/healthz" || r.URL.Path == "/readyz") {
		response = newBufferedResponse()
		s.ServeHTTP(response, r)
	}
	_ = response.result(r).Write(nc)
}

// tooManyConnections returns the response for the total or the per-IP connection limit. The Go
// client recognizes both by the words "raise --max-connections", so they must not change.
func tooManyConnections(perIP bool) *bufferedResponse {
	a, status, text := newBufferedResponse(), http.StatusServiceUnavailable, "The server has too many connections. Retry later, or raise --max-connections.\n"
	if perIP {
		status, text = http.StatusTooManyRequests, "Too many connections from your IP address. Reuse connections, or raise --max-connections-per-ip.\n"
	}
	a.header.Set("Content-Type", "text/plain; charset=utf-8")
	a.header.Set("Retry-After", "5")
	a.WriteHeader(status)
	a.body.WriteString(text)
	return a
}

// bufferedResponse is a ResponseWriter for a connection that net/http does not serve.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func newBufferedResponse() *bufferedResponse {
	return &bufferedResponse{header: http.Header{}, status: http.StatusOK}
}

func (a *bufferedResponse) Header() http.Header         { return a.header }
func (a *bufferedResponse) WriteHeader(status int)      { a.status = status }
func (a *bufferedResponse) Write(b []byte) (int, error) { return a.body.Write(b) }

// result returns the final response of the connection. r is nil if no request could be read.
func (a *bufferedResponse) result(r *http.Request) *http.Response {
	a.header.Del("Content-Length") // http.Response writes its own
	return &http.Response{
		StatusCode: a.status, ProtoMajor: 1, ProtoMinor: 1, Header: a.header, Request: r, Close: true,
		ContentLength: int64(a.body.Len()), Body: io.NopCloser(strings.NewReader(a.body.String())),
	}
}
