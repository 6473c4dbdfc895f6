package fastpath

import (
	"bytes"
	"crypto/tls"
	"net"
	"time"
)

// handOver passes the connection to net/http, together with the data that has not been handled.
func (c *conn) handOver() {
	_ = c.nc.SetDeadline(time.Time{})
	rest := c.buf[c.start:c.end:c.end]
	switch nc := c.nc.(type) {
	case *tlsConn:
		nc.unread = append(rest, nc.unread...)
	case *plainConn:
		nc.unread = rest
	}
	c.ln.hand(c.nc)
}

// IsHTTP1 reports whether a connection that [Listener.Accept] has just returned is known not to use
// HTTP/2.
func IsHTTP1(nc net.Conn) bool {
	switch nc := nc.(type) {
	case *tlsConn:
		return true // its handshake has selected HTTP/1.1
	case *plainConn:
		return len(nc.unread) >= len(http2Method) && !bytes.HasPrefix(nc.unread, []byte(http2Method))
	}
	return false
}

// http2Method starts the preface of every HTTP/2 connection (RFC 9113, section 3.4).
const http2Method = "PRI"

// wrap returns nc as a *tlsConn or a *plainConn.
func wrap(nc net.Conn) net.Conn {
	if secure, ok := nc.(*tls.Conn); ok {
		return &tlsConn{Conn: secure}
	}
	return &plainConn{Conn: nc}
}

// plainConn is a connection without TLS from which some bytes may already have been read.
type plainConn struct {
	net.Conn
	unread unread
	probe  probe
}

// NetConn returns the underlying connection.
func (c *plainConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *plainConn) Read(b []byte) (int, error) { return c.unread.read(b, c.Conn) }

// unread is data that has been taken from a connection, but not handled.
type unread []byte

// read returns the unread data, and after that reads from the connection.
func (u *unread) read(b []byte, from net.Conn) (int, error) {
	if len(*u) == 0 {
		return from.Read(b)
	}
	n := copy(b, *u)
	if *u = (*u)[n:]; len(*u) == 0 {
		*u = nil
	}
	return n, nil
}
