package ddtest

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
)

// memoryDomain is the domain of in-memory nodes. It never resolves, so a client that does not use
// HTTPClient fails immediately.
const memoryDomain = ".ddtest.invalid"

func listenLoopback() (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }

func discardLog() *log.Logger { return log.New(io.Discard, "", 0) }

// port is the address at which clients reach a machine. It outlives the machine's processes, so
// that the address survives a restart. While no process runs, it refuses connections.
type port struct {
	s   *Server
	url string
	ln  net.Listener // nil for an in-memory server

	mu      sync.Mutex // guards serving
	serving *listener  // nil while no process is running
}

func newPort(s *Server, ln net.Listener, url string) *port {
	d := &port{s: s, url: url, ln: ln}
	if ln != nil {
		s.working.Go(d.accept)
	}
	return d
}

// accept hands incoming connections to the process until the port is closed.
func (d *port) accept() {
	for {
		conn, err := d.ln.Accept()
		if err != nil {
			return
		}
		if err := d.enter(conn); err != nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // send a reset, as if nothing were listening
			_ = conn.Close()
		}
	}
}

// enter hands a connection to the running process.
func (d *port) enter(conn net.Conn) error {
	d.mu.Lock()
	l := d.serving
	d.mu.Unlock()
	if l == nil {
		return syscall.ECONNREFUSED
	}
	select {
	case l.conns <- &gatedConn{Conn: conn, s: d.s, closed: make(chan struct{})}:
		return nil
	case <-l.closed:
		return syscall.ECONNREFUSED
	}
}

func (d *port) open() net.Listener {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.serving = &listener{port: d, conns: make(chan net.Conn), closed: make(chan struct{})}
	return d.serving
}

// shut refuses new connections from now on.
func (d *port) shut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.serving = nil
}

func (d *port) close() {
	if d.ln != nil {
		_ = d.ln.Close()
	}
}

// listener is the net.Listener of one process.
type listener struct {
	port   *port
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return portAddr(l.port.url) }

type portAddr string

func (portAddr) Network() string  { return "http" }
func (a portAddr) String() string { return strings.TrimPrefix(string(a), "http://") }

// newHTTPClient returns a client that can reach all nodes.
func (s *Server) newHTTPClient() *http.Client {
	t := &http.Transport{MaxIdleConnsPerHost: 100}
	if s.config.inMemory {
		t.DialContext = s.dialMemory
	}
	return &http.Client{Transport: t}
}

// dialMemory connects to an in-memory node by its host name.
func (s *Server) dialMemory(_ context.Context, _, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	for _, m := range s.machines {
		if host == m.name+memoryDomain {
			near, far := net.Pipe()
			if err := m.port.enter(far); err != nil {
				return nil, &net.OpError{Op: "dial", Net: "memory", Addr: portAddr(addr), Err: err}
			}
			return near, nil
		}
	}
	return nil, fmt.Errorf("ddtest: there is no server at %s; this client reaches only the endpoints of its own server", addr)
}
