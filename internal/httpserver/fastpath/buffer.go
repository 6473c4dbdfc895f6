package fastpath

import "sync"

// buffer is a pooled read buffer. On Unix, a connection with a raw socket (conn.raw) has none while
// it waits between requests. Any other connection needs one for its blocking read.
type buffer [bufferSize]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

func (c *conn) takeBuffer() {
	if c.buf == nil {
		c.buf, _ = buffers.Get().(*buffer)
	}
}

// freeBuffer returns the buffer to the pool, unless it holds part of the next request.
func (c *conn) freeBuffer() {
	if c.buf == nil || c.start < c.end {
		return
	}
	clear(c.buf[:c.end]) // it may contain lock keys
	buffers.Put(c.buf)
	c.buf, c.start, c.end = nil, 0, 0
}
