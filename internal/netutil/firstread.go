package netutil

import (
	"errors"
	"net"
	"syscall"
)

// OnFirstRead wraps ln so that see is called with the first bytes that Read returns from each
// connection. see may be called concurrently, and must not retain or modify the bytes.
func OnFirstRead(ln net.Listener, see func(from net.Addr, first []byte)) net.Listener {
	return &firstReadListener{ln, see}
}

type firstReadListener struct {
	net.Listener
	see func(net.Addr, []byte)
}

// Accept implements net.Listener.
func (l *firstReadListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err // not wrapped, because net/http inspects its type
	}
	return &firstReadConn{conn, l.see}, nil
}

// firstReadConn must be read by one goroutine at a time.
type firstReadConn struct {
	net.Conn
	see func(net.Addr, []byte) // nil after the first read
}

// Read implements net.Conn.
func (c *firstReadConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if see := c.see; see != nil && n > 0 {
		c.see = nil
		see(c.RemoteAddr(), b[:n])
	}
	return n, err
}

// SyscallConn exposes the socket to [Raw].
func (c *firstReadConn) SyscallConn() (syscall.RawConn, error) {
	if raw := Raw(c.Conn); raw != nil {
		return raw, nil
	}
	return nil, errors.ErrUnsupported
}
