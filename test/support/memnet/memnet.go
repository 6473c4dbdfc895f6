// Package memnet is an in-memory TCP network for tests that run in a testing/synctest bubble, whose
// clock a real socket would stop.
//
// Unlike net.Pipe, a connection has buffers and can be half-closed, and writing to a peer that has
// closed resets it. It also reports what the server would otherwise ask the kernel (see
// netutil.EmulatedSocket), so the HTTP fast path and the detection of disconnects work as in
// production.
package memnet

import (
	"context"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// backlog is how many connections can wait to be accepted.
const backlog = 1024

// Network is one host, whose listeners differ only in their ports. The zero value is ready to use.
type Network struct {
	mu        sync.Mutex // guards the fields below
	listeners map[int]*listener
	assigned  int // the number of ports assigned so far
}

// Listen listens on hostport, where port 0 means any free port.
func (n *Network) Listen(hostport string) (net.Listener, error) {
	addr, err := parse(hostport)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr.Port == 0 {
		addr.Port = n.nextPort()
	}
	if n.listeners[addr.Port] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: addr, Err: syscall.EADDRINUSE}
	}
	if n.listeners == nil {
		n.listeners = map[int]*listener{}
	}
	l := &listener{network: n, addr: addr, conns: make(chan *Conn, backlog)}
	n.listeners[addr.Port] = l
	return l, nil
}

// DialContext connects to the listener on the port of hostport. It never blocks.
func (n *Network) DialContext(_ context.Context, _, hostport string) (net.Conn, error) {
	addr, err := parse(hostport)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr.Port]
	if l == nil || len(l.conns) == backlog {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: addr, Err: syscall.ECONNREFUSED}
	}
	near, far := connect(&net.TCPAddr{IP: addr.IP, Port: n.nextPort()}, addr)
	l.conns <- far
	return near, nil
}

// nextPort starts at 1, so that a client that dials the real network by mistake finds no server.
func (n *Network) nextPort() int {
	n.assigned++
	return n.assigned
}

// parse returns the address of hostport. Every host name resolves to the loopback address.
func parse(hostport string) (*net.TCPAddr, error) {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil {
		return nil, err
	}
	addr := &net.TCPAddr{IP: net.ParseIP(host)}
	if addr.IP == nil {
		addr.IP = net.IPv4(127, 0, 0, 1)
	}
	addr.Port, err = strconv.Atoi(port)
	return addr, err
}

type listener struct {
	network *Network
	addr    *net.TCPAddr
	conns   chan *Conn // closed with the listener
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// Close also closes the connections that have not been accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr.Port] != l {
		return net.ErrClosed
	}
	delete(l.network.listeners, l.addr.Port)
	close(l.conns)
	for c := range l.conns {
		_ = c.Close()
	}
	return nil
}
