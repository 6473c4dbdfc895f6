//go:build unix

package fastpath

import (
	"errors"
	"io"
	"syscall"
)

// firstRead waits for the next bytes of the connection. c gets its buffer only when they are there.
func (c *conn) firstRead() error {
	if c.raw == nil {
		return c.plainRead()
	}
	if c.look == nil {
		c.look = c.tryRead
	}
	err := c.raw.Read(c.look)
	return errors.Join(err, c.failed)
}

// tryRead returns false if nothing has arrived: then the runtime waits and calls it again.
func (c *conn) tryRead(fd uintptr) bool {
	c.takeBuffer()
	n, err := syscall.Read(int(fd), c.buf[:])
	for errors.Is(err, syscall.EINTR) {
		n, err = syscall.Read(int(fd), c.buf[:])
	}
	c.end, c.failed = max(n, 0), err
	switch {
	case errors.Is(err, syscall.EAGAIN):
		c.failed = nil
		c.freeBuffer()
		return false
	case n == 0 && err == nil:
		c.failed = io.EOF
	}
	return true
}
