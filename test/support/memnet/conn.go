package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferSize is how much a peer can write before the other reads.
const bufferSize = 256 << 10

// Conn is one end of a connection.
type Conn struct {
	addr *net.TCPAddr
	peer *Conn

	changed       *sync.Cond // shared with peer; its lock guards the fields below of both
	received      bytes.Buffer
	closed        bool
	writeClosed   bool
	reset         bool // the peer has closed, and has discarded data from this end
	readDeadline  time.Time
	writeDeadline time.Time
	gone, input   func() // see socket.Watch
}

func connect(from, to *net.TCPAddr) (near, far *Conn) {
	changed := sync.NewCond(new(sync.Mutex))
	near, far = &Conn{addr: from, changed: changed}, &Conn{addr: to, changed: changed}
	near.peer, far.peer = far, near
	return near, far
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if err := c.await(&c.readDeadline, c.readable); err != nil {
		return 0, c.opError("read", err)
	}
	if c.received.Len() == 0 {
		return 0, io.EOF
	}
	c.changed.Broadcast()
	return c.received.Read(b)
}

// Write implements net.Conn. As with TCP, the first write after the peer has closed succeeds.
func (c *Conn) Write(b []byte) (n int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for n < len(b) {
		if err := c.await(&c.writeDeadline, c.writable); err != nil {
			return n, c.opError("write", err)
		}
		switch {
		case c.reset || c.writeClosed:
			return n, c.opError("write", syscall.EPIPE)
		case c.peer.closed:
			c.reset = true
			return len(b), nil
		}
		end := min(len(b), n+bufferSize-c.peer.received.Len())
		c.peer.received.Write(b[n:end])
		n = end
		c.notify()
	}
	return n, nil
}

func (c *Conn) readable() bool { return c.received.Len() > 0 || c.peer.writeClosed }

func (c *Conn) writable() bool {
	return c.peer.received.Len() < bufferSize || c.peer.closed || c.writeClosed
}

// await blocks until ready returns true, the deadline has passed, or c is closed.
func (c *Conn) await(deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case c.closed:
			return net.ErrClosed
		case !deadline.IsZero() && !time.Now().Before(*deadline):
			return os.ErrDeadlineExceeded
		case ready():
			return nil
		case deadline.IsZero():
			c.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(*deadline), func() { c.update(func() {}) })
			c.changed.Wait()
			timer.Stop()
		}
	}
}

// update changes the state of the connection.
func (c *Conn) update(change func()) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	change()
	c.notify()
}

// notify wakes all blocked calls, and starts the callbacks of both ends that are due.
func (c *Conn) notify() {
	c.changed.Broadcast()
	for _, end := range []*Conn{c, c.peer} {
		switch {
		case end.gone != nil && end.peer.writeClosed:
			go end.gone()
			end.gone, end.input = nil, nil
		case end.input != nil && end.received.Len() > 0:
			go end.input()
			end.input = nil
		}
	}
}

func (c *Conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.addr, Addr: c.peer.addr, Err: err}
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.update(func() {
		c.closed, c.writeClosed, c.gone, c.input = true, true, nil, nil
		c.peer.reset = c.peer.reset || c.received.Len() > 0
	})
	return nil
}

// CloseWrite closes the sending half of the connection.
func (c *Conn) CloseWrite() error {
	c.update(func() { c.writeClosed = true })
	return nil
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.addr }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.peer.addr }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.update(func() { c.readDeadline = t })
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.update(func() { c.writeDeadline = t })
	return nil
}

// SyscallConn returns a netutil.EmulatedSocket.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return socket{c}, nil }

type socket struct{ c *Conn }

func (socket) Control(func(uintptr)) error    { return errors.ErrUnsupported }
func (socket) Read(func(uintptr) bool) error  { return errors.ErrUnsupported }
func (socket) Write(func(uintptr) bool) error { return errors.ErrUnsupported }

func (s socket) State() (readable, hungUp, reset bool) {
	c := s.c
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	return c.closed || c.readable(), c.closed || c.peer.writeClosed, c.closed || c.reset
}

func (s socket) Watch(gone, input func()) {
	s.c.update(func() { s.c.gone, s.c.input = gone, input })
}
