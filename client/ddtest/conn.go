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
	server *Server
	url    string
	ln     net.Listener // nil for an in-memory server

	mu      sync.Mutex // guards serving
	serving *listener  // nil while no process is running
}

func newPort(s *Server, ln net.Listener, url string) *port {
	p := &port{server: s, url: url, ln: ln}
	if ln != nil {
		s.working.Go(p.accept)
	}
	return p
}

// accept hands incoming connections to the process until the port is closed.
func (p *port) accept() {
	for {
		conn, err := p.ln.Accept()
		if err != nil {
			return
		}
		if err := p.deliver(conn); err != nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // send a reset, as if nothing were listening
			_ = conn.Close()
		}
	}
}

// deliver hands a connection to the running process.
func (p *port) deliver(conn net.Conn) error {
	p.mu.Lock()
	serving := p.serving
	p.mu.Unlock()
	if serving == nil {
		return syscall.ECONNREFUSED
	}

	select {
	case serving.conns <- &gatedConn{Conn: conn, server: p.server, closed: make(chan struct{})}:
		return nil
	case <-serving.closed:
		return syscall.ECONNREFUSED
	}
}

func (p *port) open() net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serving = &listener{port: p, conns: make(chan net.Conn), closed: make(chan struct{})}
	return p.serving
}

// shut refuses new connections from now on.
func (p *port) shut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serving = nil
}

func (p *port) close() {
	if p.ln != nil {
		_ = p.ln.Close()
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
	case conn := <-l.conns:
		return conn, nil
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
	transport := &http.Transport{MaxIdleConnsPerHost: 100}
	if s.config.inMemory {
		transport.DialContext = s.dialMemory
	}
	return &http.Client{Transport: transport}
}

// dialMemory connects to an in-memory node by its host name.
func (s *Server) dialMemory(_ context.Context, _, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}

	for _, machine := range s.machines {
		if host == machine.name+memoryDomain {
			clientEnd, serverEnd := net.Pipe()
			if err := machine.port.deliver(serverEnd); err != nil {
				return nil, &net.OpError{Op: "dial", Net: "memory", Addr: portAddr(addr), Err: err}
			}
			return clientEnd, nil
		}
	}
	return nil, fmt.Errorf("ddtest: there is no server at %s; this client reaches only the endpoints of its own server",
		addr)
}
