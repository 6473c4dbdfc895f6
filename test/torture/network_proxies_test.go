//go:build linux && torture

package torture

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// proxies is the network for machines without network namespaces. Everything runs on loopback, and
// each port of a node is behind a proxy. A proxy identifies the sender by the process that owns the
// connection. Data on a partitioned link is held back until the partition heals.
type proxies struct {
	ports []*proxy // portsPerNode for each node

	mu     sync.Mutex // guards the fields below
	pids   map[int]int
	active map[*activeDisturbance]bool
	conns  map[net.Conn]bool
	closed bool
}

// The ports of a node, in the order of proxies.ports.
const (
	peerPort = iota
	httpPort
	redisPort
	portsPerNode
)

// proxy forwards connections to one port of a node.
type proxy struct {
	node    int
	clients bool
	front   net.Listener
	backend string
}

// activeDisturbance is a disturbance in progress, with a count of the traffic that it affected.
type activeDisturbance struct {
	disturbance
	affected atomic.Int64
}

func newLoopback(nodes int) (network, error) {
	p := &proxies{pids: map[int]int{}, active: map[*activeDisturbance]bool{}, conns: map[net.Conn]bool{}}
	for i, backend := range harness.FreeAddresses(nodes * portsPerNode) {
		d, err := newProxy(i/portsPerNode, i%portsPerNode != peerPort, backend)
		if err != nil {
			return nil, errors.Join(err, p.close())
		}
		p.ports = append(p.ports, d)
		go p.serve(d)
	}
	return p, nil
}

func newProxy(node int, clients bool, backend string) (*proxy, error) {
	front, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return &proxy{node: node, clients: clients, front: front, backend: backend}, nil
}

func (*proxies) wrap(int) []string { return nil }

func (p *proxies) addr(node, port int) (backend, front string) {
	d := p.ports[node*portsPerNode+port]
	return d.backend, d.front.Addr().String()
}

func (p *proxies) peerAddr(node int) (listen, advertise string) { return p.addr(node, peerPort) }
func (p *proxies) clientAddr(node int) (listen, dial string)    { return p.addr(node, httpPort) }
func (p *proxies) redisAddr(node int) (listen, dial string)     { return p.addr(node, redisPort) }

func (p *proxies) started(node, pid int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pids[node] = pid
}

func (p *proxies) close() error {
	var errs []error
	for _, d := range p.ports {
		errs = append(errs, d.front.Close())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for c := range p.conns {
		_ = c.Close() // it may already be closed
	}
	return errors.Join(errs...)
}

func (p *proxies) disturb(d disturbance) (func() (int64, error), error) {
	x := &activeDisturbance{disturbance: d}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active[x] = true
	return func() (int64, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.active, x)
		return x.affected.Load(), nil
	}, nil
}

// serve accepts the connections of one proxy.
func (p *proxies) serve(d *proxy) {
	for {
		c, err := d.front.Accept()
		if err != nil {
			return
		}
		go p.connect(d, c)
	}
}

func (p *proxies) connect(d *proxy, front net.Conn) {
	from := outside
	if !d.clients {
		from = p.owner(front)
	}
	p.holdBack(link{from, d.node}) // as if the SYN were dropped
	backend, err := net.Dial("tcp", d.backend)
	if err != nil {
		_ = front.Close()
		return
	}
	if !p.track(front, backend) {
		return
	}
	go p.forward(front, backend, link{from, d.node})
	p.forward(backend, front, link{d.node, from})
}

// track registers connections so that close can close them. It returns false after close.
func (p *proxies) track(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		p.conns[c] = true
		if p.closed {
			_ = c.Close()
		}
	}
	return !p.closed
}

// forward copies one direction of a connection.
func (p *proxies) forward(from, to net.Conn, l link) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		p.holdBack(l)
		if n > 0 {
			if _, werr := to.Write(buf[:n]); werr != nil {
				err = werr
			}
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				_ = from.Close()
			}
			_ = to.Close()
			return
		}
	}
}

// holdBack blocks while the link is partitioned, and briefly if it is slow or lossy.
func (p *proxies) holdBack(l link) {
	counted := map[*activeDisturbance]bool{}
	for {
		cut := false
		wait := time.Duration(0)
		p.mu.Lock()
		for x := range p.active {
			if counted[x] || !x.touches(l) {
				cut = cut || x.kind == drop && x.touches(l)
				continue
			}
			counted[x] = true
			x.affected.Add(1)
			switch x.kind {
			case drop:
				cut = true
			case slow:
				wait += 60 * time.Millisecond
			case lose:
				if x.affected.Load()%5 == 0 {
					wait += 200 * time.Millisecond // TCP's retransmission timeout
				}
			}
		}
		closed := p.closed
		p.mu.Unlock()
		time.Sleep(wait)
		if !cut || closed {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (d *activeDisturbance) touches(l link) bool {
	for _, x := range d.links {
		if x == l || d.kind == slow && x.from == l.from {
			return true
		}
	}
	return false
}

// owner returns the node whose process has the other end of c, or outside if no node does.
func (p *proxies) owner(c net.Conn) int {
	inode, err := peerInode(c)
	if err != nil {
		return outside // the connection is already closed
	}
	p.mu.Lock()
	// Search a copy: the search is slow on a busy machine, and all connections need the mutex.
	pids := maps.Clone(p.pids)
	p.mu.Unlock()
	for node, pid := range pids {
		if hasSocket(pid, inode) {
			return node
		}
	}
	return outside
}

func hasSocket(pid int, inode uint32) bool {
	socket := fmt.Sprintf("socket:[%d]", inode)
	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err == nil && to == socket {
			return true
		}
	}
	return false
}
