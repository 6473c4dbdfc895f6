package fastpath

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// The largest plain request.
	bufferSize = 4 << 10
	// How long the rest of a plain request may take. After that, net/http gets the connection.
	restTimeout = time.Second
	// A deadline is renewed when it is closer than it should be by this time.
	deadlineStep = time.Second
	// How long a connection without any request so far gets to send one when the listener closes.
	lastCall = time.Second
)

// States of a connection.
const (
	fresh  int32 = iota // no request has come yet
	active              // a request is being read or answered
	idle                // between two requests
	gone                // closed by the listener
)

// conn is a connection that is served here. Its fields belong to the goroutine that serves it, except state and nc.
type conn struct {
	ln    *Listener
	nc    net.Conn
	state atomic.Int32

	in         parser
	req        *http.Request
	res        response
	buf        *buffer   // nil while there is nothing to read
	start, end int       // the bytes in buf that were read but not answered
	answered   bool      // a request was answered
	afterPost  bool      // the last answered request was a POST
	skipped    int       // bytes that skipLineEnds has skipped since then
	readBy     time.Time // the deadlines of nc; zero: unknown
	writeBy    time.Time

	raw    syscall.RawConn // nil: there is none
	look   func(fd uintptr) bool
	failed error
}

// buffer is what a connection reads into. Between two requests, and while a request waits for a lock, the connection has none.
type buffer [bufferSize]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

func (c *conn) takeBuffer() {
	if c.buf == nil {
		c.buf, _ = buffers.Get().(*buffer)
	}
}

// freeBuffer gives the buffer back, unless it has bytes of a further request.
func (c *conn) freeBuffer() {
	if c.buf == nil || c.start < c.end {
		return
	}
	clear(c.buf[:c.end]) // there may be keys in it
	buffers.Put(c.buf)
	c.buf, c.start, c.end = nil, 0, 0
}

func newConn(l *Listener, nc net.Conn, ctx context.Context) *conn {
	c := &conn{ln: l, nc: nc}
	if above, ok := nc.(syscall.Conn); ok {
		c.raw, _ = above.SyscallConn()
	}
	c.req = newRequest(nc.RemoteAddr().String()).WithContext(ctx)
	c.res.c = c
	return c
}

// serve answers requests until a request is not plain, its answer is postponed, or the connection ends. late is nil, or answers the request
// that was postponed before.
func (c *conn) serve(late func()) {
	handed, postponed := false, false
	defer func() {
		// The handler has already logged its panic. As with net/http, a panic ends only its own connection.
		_ = recover()
		switch {
		case postponed:
			return
		case !handed:
			_ = c.nc.Close()
		}
		c.ln.leave(c)
	}()
	if late != nil {
		late()
		if !c.finish() {
			return
		}
	}
	for c.await() {
		n, v := c.next()
		switch {
		case v == nothing:
			return
		case v != plain || !c.answer(n):
			handed = true
			c.handOver()
			return
		case c.res.begins != nil:
			postponed = true
			c.postpone()
			return
		case !c.finish():
			return
		}
	}
}

// finish ends a request, and tells whether another one can follow.
func (c *conn) finish() bool {
	c.answered, c.afterPost, c.skipped = true, c.req.Method == http.MethodPost, 0
	return c.res.finish()
}

// postpone leaves the connection to another goroutine. That goroutine may be at work as soon as begin is called.
func (c *conn) postpone() {
	begin, answer := c.res.begins, c.res.answer
	c.res.begins, c.res.answer = nil, nil
	// The wait may be long, so give back the memory that it does not need.
	c.in = parser{url: c.in.url}
	c.req.Header, c.req.Body = nil, http.NoBody
	c.res.body, c.res.buf = nil, nil
	c.freeBuffer()
	begin(func() { c.serve(answer) })
}

// crumb is how many bytes must follow an answer before net/http takes them for a request.
const crumb = 4

// skipLineEnds skips line ends after the body of a POST, which some clients send. It skips as many as net/http does.
func (c *conn) skipLineEnds() {
	for c.afterPost && c.skipped < crumb && c.start < c.end && (c.buf[c.start] == '\r' || c.buf[c.start] == '\n') {
		c.start++
		c.skipped++
	}
}

// next parses what has arrived, and waits for the rest of a request that may be plain. After an answer, net/http ignores a few bytes that
// nothing follows; so does next.
func (c *conn) next() (n int, v verdict) {
	var by time.Time // for the whole rest: otherwise a client that sends a byte now and then could stay forever
	for {
		n, v = c.in.parse(c.buf[c.start:c.end])
		crumbs := c.answered && c.skipped+c.end-c.start < crumb
		if v != partial && (v != other || !crumbs) {
			return n, v
		}
		if by.IsZero() {
			by = time.Now().Add(restTimeout)
		}
		before := c.end - c.start
		switch err := c.readRest(by); {
		case crumbs && c.end-c.start == before && errors.Is(err, io.EOF):
			return 0, nothing
		case err != nil:
			return 0, other
		}
	}
}

// await returns true when there are bytes of a further request, and false when the connection is over.
func (c *conn) await() bool {
	if c.skipLineEnds(); c.start < c.end {
		return true
	}
	if c.state.CompareAndSwap(active, idle) && c.ln.closing.Load() {
		return false
	}
	now := time.Now()
	if c.readBy.Sub(now) < c.ln.config.IdleTimeout {
		c.readBy = now.Add(c.ln.config.IdleTimeout + deadlineStep)
		_ = c.nc.SetReadDeadline(c.readBy)
		if c.ln.closing.Load() {
			c.leaveIdle() // the new deadline has just replaced that of leaveIdle
		}
	}
	c.freeBuffer()
	if err := c.firstRead(); c.end == 0 && err == nil {
		return c.await()
	}
	return c.end > 0 && c.state.Swap(active) != gone && c.await()
}

// plainRead reads what comes next.
func (c *conn) plainRead() (err error) {
	c.takeBuffer()
	c.end, err = c.nc.Read(c.buf[:])
	return err
}

// leaveIdle closes the connection if it is idle. If no request has come yet, it gives the client a moment to send one. It may be called
// from any goroutine.
func (c *conn) leaveIdle() {
	switch {
	case c.state.CompareAndSwap(idle, gone):
		_ = c.nc.Close()
	case c.state.Load() == fresh:
		_ = c.nc.SetReadDeadline(time.Now().Add(lastCall))
	}
}

// readRest reads more of a request, and fails if nothing comes in time or it is too large.
func (c *conn) readRest(by time.Time) error {
	if c.start > 0 {
		c.end = copy(c.buf[:], c.buf[c.start:c.end])
		c.start = 0
	}
	if c.end == len(c.buf) {
		return errTooLarge
	}
	_ = c.nc.SetReadDeadline(by)
	c.readBy = time.Time{}
	n, err := c.nc.Read(c.buf[c.end:])
	c.end += n
	return err
}

var errTooLarge = errors.New("plainhttp: no plain request")

// answer answers the request in the next n bytes, or returns false if net/http has to do so.
func (c *conn) answer(n int) bool {
	c.in.request(c.req)
	c.res.begin()
	if !c.ln.config.Serve(&c.res, c.req) {
		return false
	}
	c.start += n
	return true
}

// write writes to the connection.
func (c *conn) write(b []byte, now time.Time) error {
	if c.writeBy.Sub(now) < c.ln.config.WriteTimeout {
		c.writeBy = now.Add(c.ln.config.WriteTimeout + deadlineStep)
		_ = c.nc.SetWriteDeadline(c.writeBy)
	}
	_, err := c.nc.Write(b)
	return err
}

// handOver passes the connection on to net/http, with what was read but not answered.
func (c *conn) handOver() {
	_ = c.nc.SetDeadline(time.Time{})
	c.ln.hand(&handedConn{Conn: c.nc, before: c.buf[c.start:c.end:c.end]})
}

// handedConn is a connection of which some bytes were already read.
type handedConn struct {
	net.Conn
	before []byte
}

// NetConn returns the connection below.
func (c *handedConn) NetConn() net.Conn { return c.Conn }

// Read reads what was read before, and then from the connection.
func (c *handedConn) Read(b []byte) (int, error) {
	if len(c.before) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.before)
	if c.before = c.before[n:]; len(c.before) == 0 {
		c.before = nil
	}
	return n, nil
}
