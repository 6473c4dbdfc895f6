package loadgen

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"
)

// readBuffer is the size of a connection's read buffer, in bytes. An ordinary response fits in it.
const readBuffer = 2048

// Endpoint is the address of one server.
type Endpoint struct {
	URL  string // as the user gave it
	addr string // host:port
	host string // the Host header
	path string // prefix of all paths; empty, or with a leading and no trailing slash
	tls  *tls.Config
}

// NewEndpoint parses a base URL such as http://127.0.0.1:7333. trust configures https; if it is
// nil, the system's root certificates are used.
func NewEndpoint(base string, trust *tls.Config) (*Endpoint, error) {
	parsed, err := url.Parse(base)
	if err != nil {
		return nil, err
	}

	endpoint := &Endpoint{
		URL:  base,
		addr: parsed.Host,
		host: parsed.Host,
		path: strings.TrimRight(parsed.EscapedPath(), "/"),
	}
	port := "80"
	switch parsed.Scheme {
	case "http":
	case "https":
		port = "443"
		endpoint.tls = &tls.Config{MinVersion: tls.VersionTLS12}
		if trust != nil {
			endpoint.tls = trust.Clone()
		}
		endpoint.tls.ServerName, endpoint.tls.NextProtos = parsed.Hostname(), []string{"http/1.1"}
	default:
		return nil, fmt.Errorf("server address %q must start with http:// or https://", base)
	}

	if parsed.Port() == "" {
		endpoint.addr = net.JoinHostPort(parsed.Hostname(), port)
	}
	return endpoint, nil
}

// Conn is a keep-alive HTTP/1.1 connection. It is not safe for concurrent use.
type Conn struct {
	conn         net.Conn
	in           *bufio.Reader
	body         []byte // reused for every response
	timeout      time.Duration
	limit        time.Time // the current read deadline, or zero
	stopWatching func() bool
}

// Dial connects to the endpoint. timeout limits the dial and every later Receive; a Receive may
// take up to 1.5 times as long. When ctx is done, all operations on the connection fail.
func (e *Endpoint) Dial(ctx context.Context, timeout time.Duration) (*Conn, error) {
	dialer := net.Dialer{Timeout: timeout}
	conn, err := dialer.DialContext(ctx, "tcp", e.addr)
	if err != nil {
		return nil, err
	}

	if e.tls != nil {
		secure := tls.Client(conn, e.tls)
		handshakeCtx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if err := secure.HandshakeContext(handshakeCtx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		conn = secure
	}

	c := &Conn{conn: conn, in: bufio.NewReaderSize(conn, readBuffer), timeout: timeout}
	c.stopWatching = context.AfterFunc(ctx, c.abort)
	return c, nil
}

// abort makes all current and future operations fail. Any goroutine may call it.
func (c *Conn) abort() { _ = c.conn.Close() }

// Close closes the connection.
func (c *Conn) Close() {
	c.stopWatching()
	_ = c.conn.Close()
}

// Send writes a complete request.
func (c *Conn) Send(request []byte) error {
	_, err := c.conn.Write(request)
	return err
}

// Receive reads the response to the oldest outstanding request. If forever is set, the connection's
// timeout does not apply. After an error, the connection is unusable.
func (c *Conn) Receive(forever bool) (Response, error) {
	if err := c.setDeadline(forever); err != nil {
		return Response{}, err
	}
	return c.read()
}

// Do sends a request and returns its response.
func (c *Conn) Do(request []byte, forever bool) (Response, error) {
	if err := c.Send(request); err != nil {
		return Response{}, err
	}
	return c.Receive(forever)
}

// setDeadline sets the read deadline. That is a large part of the cost of a request, so the
// deadline is set with some slack and moved only when the slack is used up.
func (c *Conn) setDeadline(forever bool) error {
	if forever {
		if c.limit.IsZero() {
			return nil
		}
		c.limit = time.Time{}
		return c.conn.SetReadDeadline(c.limit)
	}

	if now := time.Now(); c.limit.Sub(now) < c.timeout {
		c.limit = now.Add(c.timeout + c.timeout/2)
		return c.conn.SetReadDeadline(c.limit)
	}
	return nil
}

// failure returns the name under which a report counts err.
func failure(err error) string {
	var opErr *net.OpError
	var netErr net.Error
	switch {
	case errors.Is(err, errMalformed):
		return "malformed_answer"
	case errors.As(err, &opErr) && opErr.Op == "dial":
		return "cannot_connect"
	case errors.As(err, &netErr) && netErr.Timeout():
		return "no_answer_in_time"
	default:
		return "connection_lost"
	}
}
