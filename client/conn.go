package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// connPool holds the HTTP/1.1 connections to one endpoint. Requests on them bypass net/http's
// transport, which costs much more per request. A pool is used only for endpoints without a proxy,
// and only if the application has not supplied its own HTTP client.
type connPool struct {
	base          string // the endpoint's URL
	host, address string // the Host header, and the address to dial
	path          string // prefix of every request path
	direct        func() bool
	tls           *poolTLS // nil for an http endpoint
	dialer        net.Dialer

	ctx    context.Context //nolint:containedctx // bounds the dials, which outlive their requests
	cancel context.CancelFunc
	dials  sync.WaitGroup

	mu     sync.Mutex  // guards the fields below
	idle   []*httpConn // most recently used last
	closed bool
	sweep  *time.Timer // closes connections that have been idle for too long; nil if none is idle
}

// httpConn is one connection. It is used by one request at a time.
type httpConn struct {
	conns *connPool
	conn  net.Conn      // socket, or the TLS connection on top of it
	in    *bufio.Reader // reads through httpConn.Read
	left  int           // how many more bytes the response may have
	out   []byte
	by    time.Time // the current read deadline; zero for none
	since time.Time // when the connection became idle
	// atFollower means that the latest response had the mark of a follower.
	atFollower bool

	config  *tls.Config // a configuration with the connection's client certificate
	socket  net.Conn
	closed  atomic.Bool // it no longer counts against the size of the pool
	raw     syscall.RawConn
	probe   func(fd uintptr) // sets healthy
	healthy bool
}

const (
	maxIdleConns = 512
	idleTimeout  = 45 * time.Second // less than that of the server, and of common load balancers
	// connections idle for less than this are not probed, which saves a system call
	skipProbeWithin = time.Millisecond
	maxHeader       = 1 << 20 // limit on the response header, in bytes
	// Writing a larger body could block until the server reads it, so it is not done inline.
	maxInlineBody = 8 << 10
)

// newConnPool returns nil if requests to base must go through net/http.
func newConnPool(base string, source tlsSource, proxyFor func(*http.Request) (*url.URL, error)) *connPool {
	u, err := url.Parse(base)
	if err != nil || !canProbe {
		return nil
	}
	p := &connPool{base: base, host: u.Host, path: u.EscapedPath()}
	port := "80"
	if u.Scheme == "https" {
		// net/http encodes international host names, and offers the application's own protocols.
		if config := source(); !isPrintable(u.Host) || (config != nil && len(config.NextProtos) > 0) {
			return nil
		}
		p.tls, port = newPoolTLS(source, u.Hostname()), "443"
	}
	p.dialer = net.Dialer{Timeout: DefaultPatience, KeepAlive: DefaultTryTimeout}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	p.direct = sync.OnceValue(func() bool {
		proxy, err := proxyFor(&http.Request{URL: u})
		return proxy == nil && err == nil
	})
	return p
}

// canSend reports whether r can be sent on this pool. Requests that net/http might reject or escape
// are left to net/http.
func (p *connPool) canSend(r *request, bearer string) bool {
	if p == nil || !strings.HasPrefix(r.path, "/") || strings.Contains(r.path, "#") || !isPrintable(r.path) || !isPrintable(r.query) || !isPrintable(r.key) || !isPrintable(bearer) {
		return false
	}
	for _, value := range r.header {
		if !isPrintable(value) {
			return false
		}
	}
	return p.direct() && (p.tls == nil || p.tls.accepts(r))
}

func isPrintable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// getIdle returns a healthy idle connection, or nil if there is none.
func (p *connPool) getIdle() *httpConn {
	for {
		c := p.newest()
		if c == nil || c.isReusable() {
			return c
		}
		c.close()
	}
}

// isReusable reports whether an idle connection can take another request.
func (c *httpConn) isReusable() bool {
	if t := c.conns.tls; t != nil {
		config := t.source()
		if !sameClientCertificate(c.config, config) {
			return false
		}
		c.config = config
	}
	return c.in.Buffered() == 0 && (time.Since(c.since) < skipProbeWithin || c.isHealthy())
}

func (p *connPool) newest() *httpConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	last := len(p.idle) - 1
	c := p.idle[last]
	p.idle[last] = nil
	p.idle = p.idle[:last]
	return c
}

// isHealthy reports whether the idle connection is still open and has received no data.
func (c *httpConn) isHealthy() bool {
	c.healthy = false
	return c.raw.Control(c.probe) == nil && c.healthy
}

// get returns an idle connection or dials a new one. See connectTLS for its special errors.
func (p *connPool) get(ctx context.Context) (*httpConn, error) {
	if c := p.getIdle(); c != nil {
		return c, nil
	}
	if p.tls != nil {
		return p.connectTLS(ctx)
	}
	return p.open(ctx, p.connect)
}

// open returns the result of connect. If ctx ends first, the connection is still completed and
// pooled. Otherwise a caller whose deadlines are shorter than a name lookup or a handshake would
// never get one.
func (p *connPool) open(ctx context.Context, connect func() (*httpConn, error)) (*httpConn, error) {
	var c *httpConn
	done := make(chan error)
	p.dials.Go(func() {
		var err error
		c, err = connect()
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				p.put(c)
			}
		}
	})
	select {
	case err := <-done:
		return c, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *connPool) connect() (*httpConn, error) {
	conn, err := p.dialer.DialContext(p.ctx, "tcp", p.address)
	if err != nil {
		return nil, err
	}
	c := &httpConn{conns: p, conn: conn, socket: conn}
	c.in = bufio.NewReader(c)
	c.probe = func(fd uintptr) { c.healthy = probeIdle(fd) }
	if c.raw, err = conn.(syscall.Conn).SyscallConn(); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return c, nil
}

// put returns c to the pool.
func (p *connPool) put(c *httpConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) >= maxIdleConns || p.isPaused() {
		c.close()
		return
	}
	c.since = time.Now()
	p.idle = append(p.idle, c)
	if p.sweep == nil {
		p.sweep = time.AfterFunc(idleTimeout, p.closeExpired)
	}
}

// closeExpired closes the connections that have been idle for too long.
func (p *connPool) closeExpired() {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for n < len(p.idle) && time.Since(p.idle[n].since) >= idleTimeout {
		p.idle[n].close()
		n++
	}
	p.idle = append([]*httpConn(nil), p.idle[n:]...)
	if p.tls != nil && n > 0 {
		p.tls.extra.Store(max(p.tls.open.Load()-baseTLSConns, 0))
	}
	p.sweep = nil
	if len(p.idle) > 0 && !p.closed {
		p.sweep = time.AfterFunc(idleTimeout-time.Since(p.idle[0].since), p.closeExpired)
	}
}

// end closes the idle connections now, and all others when their requests finish.
func (p *connPool) end() {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.dropIdle()
	p.cancel()
	p.dials.Wait()
}

// dropIdle closes all idle connections. The caller also replaces net/http's connections.
func (p *connPool) dropIdle() {
	if p == nil {
		return
	}
	if p.tls != nil {
		p.tls.fallbackUntil.Store(nil)
	}
	p.closeIdle()
}

func (p *connPool) closeIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		c.close()
	}
	p.idle = nil
	if p.sweep != nil && p.sweep.Stop() {
		p.sweep = nil
	}
}

// closeOn closes the connection when ctx is done, unless stop is called first.
func (c *httpConn) closeOn(ctx context.Context) (stop func() bool) {
	if ctx.Done() == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(ctx, c.close)
}

// close aborts any request in progress. It may be called repeatedly, from any goroutine. It sends
// no TLS alert, which could block.
func (c *httpConn) close() {
	_ = c.socket.Close()
	if c.conns.tls != nil && !c.closed.Swap(true) {
		c.conns.tls.open.Add(-1)
	}
}

// Read implements io.Reader for the buffered reader, and enforces the response size limit.
func (c *httpConn) Read(b []byte) (int, error) {
	if c.left <= 0 {
		return 0, errors.New("the response is too large")
	}
	n, err := c.conn.Read(b)
	c.left -= n
	return n, err
}

// send writes the request r.
func (c *httpConn) send(r *request, bearer string) error {
	b := append(c.out[:0], r.method...)
	b = append(append(append(b, ' '), c.conns.path...), r.path...)
	if r.query != "" {
		b = append(append(b, '?'), r.query...)
	}
	b = append(append(b, " HTTP/1.1\r\nHost: "...), c.conns.host...)
	b = append(append(append(b, "\r\nUser-Agent: "...), userAgent...), "\r\n"...)
	if r.body != nil {
		b = append(b, "Content-Type: application/json\r\nContent-Length: "...)
		b = append(strconv.AppendInt(b, int64(len(r.body)), 10), "\r\n"...)
	} else if r.method == http.MethodPost {
		b = append(b, "Content-Length: 0\r\n"...)
	}
	if bearer != "" {
		b = append(append(append(b, "Authorization: Bearer "...), bearer...), "\r\n"...)
	}
	if r.key != "" {
		b = append(append(append(b, "Lock-Key: "...), r.key...), "\r\n"...)
	}
	for name, value := range r.header {
		b = append(append(append(append(b, name...), ": "...), value...), "\r\n"...)
	}
	b = append(append(b, "\r\n"...), r.body...)
	if cap(b) <= 2*maxInlineBody {
		c.out = b
	}
	c.left = maxHeader + maxResponse
	_, err := c.conn.Write(b)
	return err
}

// await blocks until the first byte of a response arrives, or returns os.ErrDeadlineExceeded at the
// time by. A zero time means no deadline.
func (c *httpConn) await(by time.Time) error {
	if !by.IsZero() && (c.by.IsZero() || c.by.After(by)) {
		c.limit(by)
	}
	for {
		_, err := c.in.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) || !by.IsZero() && !time.Now().Before(by) {
			return err
		}
		// an earlier request's deadline has fired; setting one per request is too costly
		c.limit(by)
	}
}

func (c *httpConn) limit(by time.Time) {
	c.by = by
	_ = c.conn.SetReadDeadline(by)
}

// receive reads a response that starts before by; see await. keep reports whether the connection
// can be reused.
func (c *httpConn) receive(r *request, by time.Time) (status int, resp *http.Response, body []byte, keep bool, err error) {
	if err := c.await(by); err != nil {
		return 0, nil, nil, false, err
	}
	if status, body = c.readSimple(); status != 0 {
		return status, nil, body, true, nil
	}
	if b, _ := c.in.Peek(c.in.Buffered()); isHTTP2Frame(b) {
		return 0, nil, nil, false, errHTTP2Only
	}
	c.limit(by)
	if resp, body, err = c.readGeneral(r); err != nil {
		return 0, nil, nil, false, err
	}
	if c.conns.yieldToFallback(resp, body) {
		return 0, nil, nil, false, errConnectionLimit
	}
	c.atFollower = isFollowerResponse(resp.Header)
	keep = !resp.Close && len(body) < maxResponse && resp.StatusCode != http.StatusSwitchingProtocols && resp.StatusCode != http.StatusUnauthorized
	return resp.StatusCode, resp, body, keep, nil
}

// readSimple parses the common case: a 2xx response that is completely buffered. For any other
// response it returns 0 and consumes nothing.
func (c *httpConn) readSimple() (status int, body []byte) {
	b, _ := c.in.Peek(c.in.Buffered())
	head, rest, whole := bytes.Cut(b, []byte("\r\n\r\n"))
	if !whole || len(head) <= len("HTTP/1.1 200") || string(head[:len("HTTP/1.1 2")]) != "HTTP/1.1 2" || head[len("HTTP/1.1 200")] != ' ' {
		return 0, nil
	}
	status, err := strconv.Atoi(string(head[len("HTTP/1.1 "):len("HTTP/1.1 200")]))
	length, atFollower := parseHeader(head)
	if err != nil || length < 0 || length > len(rest) || status == http.StatusNoContent && length > 0 {
		return 0, nil
	}
	body, c.atFollower = bytes.Clone(rest[:length]), atFollower
	_, _ = c.in.Discard(len(head) + len("\r\n\r\n") + length)
	return status, body
}

// parseHeader returns the length of the body, and whether the response is a follower's. The length
// is -1 if the header has no single Content-Length, has other fields about the body or the
// connection, or has irregular line endings.
func parseHeader(head []byte) (length int, atFollower bool) {
	if bytes.Count(head, []byte("\n")) != bytes.Count(head, []byte("\r\n")) {
		return -1, false
	}
	length = -1
	for _, at, more := bytes.Cut(head, []byte("\r\n")); more; {
		var line []byte
		line, at, more = bytes.Cut(at, []byte("\r\n"))
		name, value, _ := bytes.Cut(line, []byte(":"))
		switch {
		case len(name) == 0, name[0] == ' ', name[0] == '\t',
			isHeader(name, "Connection"), isHeader(name, "Transfer-Encoding"), isHeader(name, "Content-Encoding"):
			return -1, false
		case isHeader(name, roleHeader):
			atFollower = string(bytes.Trim(value, " ")) == followerRole
		case isHeader(name, "Content-Length"):
			n, err := strconv.ParseUint(string(bytes.Trim(value, " ")), 10, 31)
			if err != nil || length >= 0 {
				return -1, false
			}
			length = int(n)
		}
	}
	return length, atFollower
}

func isHeader(name []byte, want string) bool {
	return len(name) == len(want) && strings.EqualFold(string(name), want)
}

// readGeneral parses any response with net/http.
func (c *httpConn) readGeneral(r *request) (*http.Response, []byte, error) {
	asked, err := http.NewRequest(r.method, c.conns.base+r.path, nil)
	if err != nil {
		return nil, nil, err
	}
	for {
		resp, err := http.ReadResponse(c.in, asked)
		if err != nil {
			return nil, nil, err
		}
		if resp.StatusCode/100 == 1 && resp.StatusCode != http.StatusSwitchingProtocols {
			continue // skip informational responses
		}
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
		_ = resp.Body.Close()
		return resp, body, err
	}
}
