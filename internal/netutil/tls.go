package netutil

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
)

// TLSServer is like [tls.Server], except that Read returns all the data that has arrived, as it
// does on a socket. A [tls.Conn] returns one record at a time, so a server would not see that a
// client has pipelined requests in separate records. Where [SeesHangups] is false, Read returns
// only the records that crypto/tls has buffered. The result must be read by one goroutine at a time.
func TLSServer(conn net.Conn, config *tls.Config) net.Conn {
	transport := &tlsTransport{Conn: conn, raw: Raw(conn)}
	return &drainingConn{Conn: tls.Server(transport, config), transport: transport}
}

// drainingConn is a TLS connection whose Read does not stop at the end of a record.
type drainingConn struct {
	*tls.Conn
	transport *tlsTransport
	err       error // what ended the connection after the data of an earlier Read
}

// NetConn returns the connection below TLS.
func (c *drainingConn) NetConn() net.Conn { return c.transport.Conn }

// Read implements net.Conn. It waits only for the first record.
func (c *drainingConn) Read(b []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.Conn.Read(b)
	if err != nil {
		return n, err
	}

	c.transport.nonblocking = true
	for err == nil && n < len(b) {
		var more int
		more, err = c.Conn.Read(b[n:])
		n += more
	}
	c.transport.nonblocking = false

	if !errors.Is(err, os.ErrDeadlineExceeded) {
		c.err = err
	}
	return n, nil
}

// tlsTransport is the connection below TLS.
type tlsTransport struct {
	net.Conn
	raw syscall.RawConn // nil if there is no socket
	// nonblocking makes Read time out instead of waiting for data. After a timeout, a tls.Conn
	// remains readable, and keeps the part of a record that it has received.
	nonblocking bool
}

// Read implements net.Conn.
func (t *tlsTransport) Read(b []byte) (int, error) {
	if t.nonblocking && (t.raw == nil || !Readable(t.raw)) {
		return 0, os.ErrDeadlineExceeded
	}
	return t.Conn.Read(b)
}
