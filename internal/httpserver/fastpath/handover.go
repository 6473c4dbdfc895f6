package fastpath

import (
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
