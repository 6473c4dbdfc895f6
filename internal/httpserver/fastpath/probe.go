package fastpath

import (
	"net"
	"time"
)

// probeTimeout bounds the write of a probe, which blocks if the client does not read.
const probeTimeout = 10 * time.Second

// Prober is implemented by the connections of a Listener.
type Prober interface {
	// Probe sends the byte with which every response begins, whatever its status, and omits that
	// byte from the next write. It tells the client nothing. But a client that has closed the
	// connection responds with a TCP reset, unlike one that has closed only its sending half.
	//
	// Only a handler that has not written anything may call Probe.
	Probe() error
}

// Probe implements Prober.
func (c *plainConn) Probe() error { return c.probe.send(c.Conn) }

// Write implements net.Conn.
func (c *plainConn) Write(b []byte) (int, error) { return c.probe.write(b, c.Conn) }

// Probe implements Prober.
func (c *tlsConn) Probe() error { return c.probe.send(c.Conn) }

// Write implements net.Conn.
func (c *tlsConn) Write(b []byte) (int, error) { return c.probe.write(b, c.Conn) }

// probe records that the first byte of the next response has been sent.
type probe struct{ sent bool }

func (p *probe) send(to net.Conn) error {
	if p.sent {
		return nil
	}
	p.sent = true
	_ = to.SetWriteDeadline(time.Now().Add(probeTimeout))
	_, err := to.Write([]byte{'H'})
	return err
}

func (p *probe) write(b []byte, to net.Conn) (int, error) {
	if !p.sent || len(b) == 0 {
		return to.Write(b)
	}
	p.sent = false
	n, err := to.Write(b[1:])
	return n + 1, err
}
