package ddtest

import (
	"net"
	"sync"
	"time"
)

// gate blocks the traffic between clients and servers, in both directions, while it is shut.
type gate struct {
	mu     sync.Mutex    // guards opened
	opened chan struct{} // nil while the gate is open; otherwise closed when it opens
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		g.opened = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
		g.opened = nil
	}
}

// pass blocks until the gate is open. It returns an error if closed is closed first.
func (g *gate) pass(closed <-chan struct{}) error {
	for {
		g.mu.Lock()
		opened := g.opened
		g.mu.Unlock()
		if opened == nil {
			return nil
		}

		select {
		case <-opened:
		case <-closed:
			return net.ErrClosed
		}
	}
}

// isOpen reports whether traffic can pass.
func (g *gate) isOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.opened == nil
}

// gatedConn is the server's end of a connection. While the gate is shut, writes are buffered as a
// kernel would buffer them, and they are sent when the gate opens.
type gatedConn struct {
	net.Conn
	server *Server
	once   sync.Once
	closed chan struct{}

	mu       sync.Mutex // guards the fields below
	buffered []byte     // written but not yet sent
	sending  bool       // send is running; it also closes the connection if Close was called
}

// flushTimeout is how long a client that does not read can delay the close of a connection.
const flushTimeout = 10 * time.Second

func (c *gatedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if closedErr := c.server.gate.pass(c.closed); closedErr != nil {
		return 0, closedErr
	}
	return n, err // unwrapped, because net/http inspects the error
}

func (c *gatedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	if !c.sending && c.server.gate.isOpen() {
		c.mu.Unlock()
		return c.Conn.Write(b)
	}
	defer c.mu.Unlock()

	c.buffered = append(c.buffered, b...)
	if !c.sending {
		c.sending = true
		c.server.working.Go(c.send)
	}
	return len(b), nil
}

// send waits for the gate to open and flushes the buffered writes.
func (c *gatedConn) send() {
	_ = c.server.gate.pass(nil)

	for {
		c.mu.Lock()
		buffered := c.buffered
		c.buffered = nil
		if len(buffered) == 0 {
			c.sending = false
			c.mu.Unlock()
			break
		}
		c.mu.Unlock()

		// the server's own deadline may have passed
		_ = c.Conn.SetWriteDeadline(time.Now().Add(flushTimeout))
		if _, err := c.Conn.Write(buffered); err != nil {
			_ = c.Conn.Close()
		}
	}

	select {
	case <-c.closed:
		_ = c.Conn.Close()
	default:
		_ = c.Conn.SetWriteDeadline(time.Time{})
	}
}

func (c *gatedConn) Close() error {
	c.once.Do(func() { close(c.closed) })

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sending {
		return nil
	}
	return c.Conn.Close()
}
