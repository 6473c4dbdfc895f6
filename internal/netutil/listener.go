package netutil

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Limiter bounds how many connections all its listeners have open at a time.
type Limiter struct {
	total, perIP int
	counter      Counter
	turnedAway   chan struct{} // as many as are told at once that there is no place for them
	scarce       atomic.Bool   // connections are

	mu    sync.Mutex // guards what follows
	open  int
	byIP  map[netip.Prefix]int
	conns map[*limitedConn]struct{}
}

// Counter counts connections. Its methods are called from many goroutines.
type Counter interface {
	Opened()
	Closed()
	// Refused is told which bound it was: that of one address, or the total.
	Refused(perIP bool)
}

const (
	minTurnedAway   = 8
	maxTurnedAway   = 64
	turnAwayTimeout = 2 * time.Second
)

// NewLimiter returns a Limiter for so many connections in total and from one address; negative: no bound. With perIP 0 an address may have
// as many as there are, until they become scarce. Clients on this machine are exempt from perIP.
func NewLimiter(total, perIP int, counter Counter) *Limiter {
	away := maxTurnedAway
	if total >= 0 { // they are open, too, and the system may not allow more than a few
		away = min(max(minTurnedAway, total/4), maxTurnedAway)
	}
	return &Limiter{
		total: total, perIP: perIP, counter: counter,
		turnedAway: make(chan struct{}, away), byIP: make(map[netip.Prefix]int), conns: make(map[*limitedConn]struct{}),
	}
}

// TurnAway answers a client whose connection is beyond a bound: that of its address if crowded, else the total. It has a deadline, and need not
// close the connection.
type TurnAway func(nc net.Conn, crowded bool)

// Bound returns ln without the connections that are beyond the bounds. Those get an answer from turnAway, if it is not nil, and are closed.
func (l *Limiter) Bound(ln net.Listener, turnAway TurnAway) net.Listener {
	return &limitedListener{ln, l, turnAway}
}

type limitedListener struct {
	net.Listener
	limiter  *Limiter
	turnAway TurnAway
}

// Accept returns the next connection that is within the bounds.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err // as it is: net/http looks at its type
		}
		c := &limitedConn{Conn: conn, limiter: l.limiter, from: origin(conn.RemoteAddr()), raw: Raw(conn)}
		v := l.limiter.admit(c)
		if v == admitted {
			l.limiter.counter.Opened()
			return c, nil
		}
		l.limiter.counter.Refused(v == crowded)
		l.refuse(conn, v == crowded)
	}
}

// verdict is what becomes of a new connection.
type verdict uint8

const (
	admitted verdict = iota
	full             // there are as many as may be
	crowded          // its address has as many as it may
)

// admit counts a connection that is within the bounds.
func (l *Limiter) admit(c *limitedConn) verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= 0 && l.open >= l.total {
		return full
	}
	if c.from.IsValid() {
		if l.crowdedLocked(c.from) {
			return crowded
		}
		l.byIP[c.from]++
	}
	l.conns[c] = struct{}{}
	l.countLocked(1)
	return admitted
}

// crowdedLocked tells whether an address has as many connections as it may.
func (l *Limiter) crowdedLocked(from netip.Prefix) bool {
	if l.perIP == 0 {
		return l.scarce.Load() && l.byIP[from] >= FairPerIP
	}
	return l.perIP > 0 && l.byIP[from] >= l.perIP
}

func (l *Limiter) leave(c *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	l.countLocked(-1)
	if !c.from.IsValid() {
		return
	}
	if l.byIP[c.from]--; l.byIP[c.from] <= 0 {
		delete(l.byIP, c.from)
	}
}

// origin is what counts as one address: an IPv4 address, or the /64 that one IPv6 customer has. It is not valid for
// loopback and for what is no IP address: those are not counted.
func origin(a net.Addr) netip.Prefix {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	if ip.IsLoopback() {
		return netip.Prefix{}
	}
	bits := 32
	if ip.Is6() {
		bits = 64
	}
	p, _ := ip.Prefix(bits)
	return p
}

// refuse has a client turned away, and closes. To close at once would throw the answer away together with what was not read, so a few
// connections at a time are given a moment; the others are just closed.
func (l *limitedListener) refuse(conn net.Conn, crowded bool) {
	if l.turnAway == nil {
		_ = conn.Close()
		return
	}
	select {
	case l.limiter.turnedAway <- struct{}{}:
	default:
		_ = conn.Close()
		return
	}
	go func() {
		defer func() { <-l.limiter.turnedAway }()
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(turnAwayTimeout))
		l.turnAway(conn, crowded)
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
		_, _ = io.Copy(io.Discard, conn)
	}()
}

// limitedConn leaves the count when it is closed, once.
type limitedConn struct {
	net.Conn
	limiter *Limiter
	from    netip.Prefix
	once    sync.Once

	raw syscall.RawConn // nil: there is no descriptor

	deadline sync.Mutex // guards what follows, and the read deadline of Conn
	readBy   time.Time  // zero: none
}

// SyscallConn lets Raw find the descriptor.
func (c *limitedConn) SyscallConn() (syscall.RawConn, error) {
	if c.raw == nil {
		return nil, errors.ErrUnsupported
	}
	return c.raw, nil
}

// Close closes the connection.
func (c *limitedConn) Close() error {
	c.once.Do(func() {
		c.limiter.leave(c)
		c.limiter.counter.Closed()
	})
	return c.Conn.Close()
}
