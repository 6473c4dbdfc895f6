package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// connPool holds the HTTP/1.1 connections to one endpoint. Requests on them bypass net/http's
// transport, which costs much more per request. A pool is used only for endpoints without TLS or a
// proxy, and only if the application has not supplied its own HTTP client.
type lines struct {
	host, address string // the Host header, and the address to dial
	path          string // prefix of every request path
	direct        func() bool

	mu     sync.Mutex // guards the fields below
	idle   []*line    // most recently used last
	closed bool
	sweep  *time.Timer // closes connections that have been idle for too long; nil if none is idle
}

// httpConn is one connection. It is used by one request at a time.
type line struct {
	lines *lines
	conn  net.Conn
	in    *bufio.Reader // reads through httpConn.Read
	left  int           // how many more bytes the response may have
	out   []byte
	by    time.Time // the current read deadline; zero for none
	since time.Time // when the connection became idle

	raw   syscall.RawConn
	probe func(fd uintptr) // sets healthy
	quiet bool
}

const (
	maxIdleLines = 64
	idleFor      = 45 * time.Second // the server closes idle connections after 60 s
	// connections idle for less than this are not probed, which saves a system call
	surelyQuiet  = time.Millisecond
	maxHeader    = 1 << 20          // limit on the response header, in bytes
	// Writing a larger body could block until the server reads it, so it is not done inline.
	maxHere = 8 << 10
)

// newConnPool returns nil if requests to base must go through net/http.
func newLines(base string) *lines {
	rest, plain := strings.CutPrefix(base, "http://")
	if !plain || !knowsQuiet {
		return nil
	}
	host, path, _ := strings.Cut(rest, "/")
	ls := &lines{host: host, address: host}
	if path != "" {
		ls.path = "/" + path
	}
	if _, _, err := net.SplitHostPort(host); err != nil {
		ls.address = host + ":80"
	}
	ls.direct = sync.OnceValue(func() bool {
		r, err := http.NewRequest(http.MethodGet, base, nil)
		if err != nil {
			return false
		}
		proxy, err := http.ProxyFromEnvironment(r)
		return proxy == nil && err == nil
	})
	return ls
}

// canSend reports whether r can be sent on this pool. Requests that net/http might reject or escape
// are left to net/http.
func (ls *lines) canSend(r *request, bearer string) bool {
	if ls == nil || !strings.HasPrefix(r.path, "/") || strings.Contains(r.path, "#") || !isPrintable(r.path) || !isPrintable(r.query) || !isPrintable(r.key) || !isPrintable(bearer) {
		return false
	}
	for _, value := range r.header {
		if !isPrintable(value) {
			return false
		}
	}
	return ls.direct()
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
func (ls *lines) open() *line {
	for {
		l := ls.newest()
		if l == nil || l.in.Buffered() == 0 && (time.Since(l.since) < surelyQuiet || l.isQuiet()) {
			return l
		}
		l.close()
	}
}

func (ls *lines) newest() *line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(ls.idle) == 0 {
		return nil
	}
	last := len(ls.idle) - 1
	l := ls.idle[last]
	ls.idle[last] = nil
	ls.idle = ls.idle[:last]
	return l
}

// isHealthy reports whether the idle connection is still open and has received no data.
func (l *line) isQuiet() bool {
	l.quiet = false
	return l.raw.Control(l.probe) == nil && l.quiet
}

// get returns an idle connection or dials a new one.
func (ls *lines) line(ctx context.Context) (*line, error) {
	if l := ls.open(); l != nil {
		return l, nil
	}
	return ls.connect(ctx)
}

func (ls *lines) connect(ctx context.Context) (*line, error) {
	d := net.Dialer{Timeout: DefaultPatience, KeepAlive: DefaultTryTimeout}
	conn, err := d.DialContext(ctx, "tcp", ls.address)
	if err != nil {
		return nil, err
	}
	l := &line{lines: ls, conn: conn}
	l.in = bufio.NewReader(l)
	l.probe = func(fd uintptr) { l.quiet = isQuiet(fd) }
	if l.raw, err = conn.(syscall.Conn).SyscallConn(); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// put returns l to the pool.
func (ls *lines) rest(l *line) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.closed || len(ls.idle) >= maxIdleLines {
		l.close()
		return
	}
	l.since = time.Now()
	ls.idle = append(ls.idle, l)
	if ls.sweep == nil {
		ls.sweep = time.AfterFunc(idleFor, ls.tidy)
	}
}

// closeExpired closes the connections that have been idle for too long.
func (ls *lines) tidy() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	n := 0
	for n < len(ls.idle) && time.Since(ls.idle[n].since) >= idleFor {
		ls.idle[n].close()
		n++
	}
	ls.idle = append([]*line(nil), ls.idle[n:]...)
	ls.sweep = nil
	if len(ls.idle) > 0 && !ls.closed {
		ls.sweep = time.AfterFunc(idleFor-time.Since(ls.idle[0].since), ls.tidy)
	}
}

// end closes the idle connections now, and all others when their requests finish.
func (ls *lines) end() {
	if ls == nil {
		return
	}
	ls.mu.Lock()
	ls.closed = true
	ls.mu.Unlock()
	ls.dropIdle()
}

// dropIdle closes all idle connections.
func (ls *lines) dropIdle() {
	if ls == nil {
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.idle {
		l.close()
	}
	ls.idle = nil
	if ls.sweep != nil && ls.sweep.Stop() {
		ls.sweep = nil
	}
}

// closeOn closes the connection when ctx is done, unless stop is called first.
func (l *line) until(ctx context.Context) (stop func() bool) {
	if ctx.Done() == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(ctx, l.close)
}

// close aborts any request in progress. It may be called from any goroutine.
func (l *line) close() { _ = l.conn.Close() }

// Read implements io.Reader for the buffered reader, and enforces the response size limit.
func (l *line) Read(b []byte) (int, error) {
	if l.left <= 0 {
		return 0, errors.New("the response is too large")
	}
	n, err := l.conn.Read(b)
	l.left -= n
	return n, err
}

// send writes the request r.
func (l *line) send(r *request, bearer string) error {
	b := append(l.out[:0], r.method...)
	b = append(append(append(b, ' '), l.lines.path...), r.path...)
	if r.query != "" {
		b = append(append(b, '?'), r.query...)
	}
	b = append(append(b, " HTTP/1.1\r\nHost: "...), l.lines.host...)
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
	if cap(b) <= 2*maxHere {
		l.out = b
	}
	l.left = maxHeader + maxAnswer
	_, err := l.conn.Write(b)
	return err
}

// await blocks until the first byte of a response arrives, or returns os.ErrDeadlineExceeded at the
// time by. A zero time means no deadline.
func (l *line) await(by time.Time) error {
	if !by.IsZero() && (l.by.IsZero() || l.by.After(by)) {
		l.limit(by)
	}
	for {
		_, err := l.in.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) || !by.IsZero() && !time.Now().Before(by) {
			return err
		}
		// an earlier request's deadline has fired; setting one per request is too costly
		l.limit(by)
	}
}

func (l *line) limit(by time.Time) {
	l.by = by
	_ = l.conn.SetReadDeadline(by)
}

// receive reads a response that starts before by; see await. keep reports whether the connection
// can be reused.
func (l *line) receive(r *request, by time.Time) (status int, resp *http.Response, body []byte, keep bool, err error) {
	if err := l.await(by); err != nil {
		return 0, nil, nil, false, err
	}
	if status, body = l.glance(); status != 0 {
		return status, nil, body, true, nil
	}
	if b, _ := l.in.Peek(l.in.Buffered()); isHTTP2Frame(b) {
		return 0, nil, nil, false, errHTTP2Only
	}
	l.limit(by)
	if resp, body, err = l.study(r); err != nil {
		return 0, nil, nil, false, err
	}
	return resp.StatusCode, resp, body, !resp.Close && len(body) < maxAnswer && resp.StatusCode != http.StatusSwitchingProtocols, nil
}

// readSimple parses the common case: a 2xx response that is completely buffered. For any other
// response it returns 0 and consumes nothing.
func (l *line) glance() (status int, body []byte) {
	b, _ := l.in.Peek(l.in.Buffered())
	head, rest, whole := bytes.Cut(b, []byte("\r\n\r\n"))
	if !whole || len(head) <= len("HTTP/1.1 200") || string(head[:len("HTTP/1.1 2")]) != "HTTP/1.1 2" || head[len("HTTP/1.1 200")] != ' ' {
		return 0, nil
	}
	status, err := strconv.Atoi(string(head[len("HTTP/1.1 "):len("HTTP/1.1 200")]))
	length := contentLength(head)
	if err != nil || length < 0 || length > len(rest) || status == http.StatusNoContent && length > 0 {
		return 0, nil
	}
	body = bytes.Clone(rest[:length])
	_, _ = l.in.Discard(len(head) + len("\r\n\r\n") + length)
	return status, body
}

// contentLength returns the length of the body. It returns -1 if the header has no single
// Content-Length, has other fields about the body or the connection, or has irregular line endings.
func contentLength(head []byte) int {
	if bytes.Count(head, []byte("\n")) != bytes.Count(head, []byte("\r\n")) {
		return -1
	}
	length := -1
	for _, at, more := bytes.Cut(head, []byte("\r\n")); more; {
		var line []byte
		line, at, more = bytes.Cut(at, []byte("\r\n"))
		name, value, _ := bytes.Cut(line, []byte(":"))
		switch {
		case len(name) == 0, name[0] == ' ', name[0] == '\t',
			isHeader(name, "Connection"), isHeader(name, "Transfer-Encoding"), isHeader(name, "Content-Encoding"):
			return -1
		case isHeader(name, "Content-Length"):
			n, err := strconv.ParseUint(string(bytes.Trim(value, " ")), 10, 31)
			if err != nil || length >= 0 {
				return -1
			}
			length = int(n)
		}
	}
	return length
}

func isHeader(name []byte, want string) bool {
	return len(name) == len(want) && strings.EqualFold(string(name), want)
}

// readGeneral parses any response with net/http.
func (l *line) study(r *request) (*http.Response, []byte, error) {
	asked, err := http.NewRequest(r.method, "http://"+l.lines.host+l.lines.path+r.path, nil)
	if err != nil {
		return nil, nil, err
	}
	for {
		resp, err := http.ReadResponse(l.in, asked)
		if err != nil {
			return nil, nil, err
		}
		if resp.StatusCode/100 == 1 && resp.StatusCode != http.StatusSwitchingProtocols {
			continue // skip informational responses
		}
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
		_ = resp.Body.Close()
		return resp, body, err
	}
}
