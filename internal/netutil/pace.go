package netutil

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// A client may take its time as long as there is room: thousands of threads that begin at once, or a machine that is busy, can
// need a minute between connecting and the first request. Only when connections run short does waiting for one client keep
// another out. So those who read are patient, and the deadlines that they set come closer here while connections are scarce, for all
// clients alike: those in a handshake, within a request and between two.
//
// A client that waits for a lock is not concerned. The server reads nothing from it meanwhile, and sets no deadline.

const (
	// HurriedTimeout is for how long a client may keep the server waiting while connections are scarce.
	HurriedTimeout = 10 * time.Second
	// FairPerIP is what one address may have then, if no other bound was set.
	FairPerIP = 200
)

// countLocked notes how many connections are open, and whether that makes them scarce. Between the two bounds it stays as it was, so that
// one client that comes and goes does not change it each time.
func (l *Limiter) countLocked(change int) {
	l.open += change
	switch {
	case l.total < 0:
	case 4*l.open >= 3*l.total:
		if !l.scarce.Swap(true) {
			go l.hurry()
		}
	case 2*l.open < l.total:
		l.scarce.Store(false)
	}
}

// hurry brings the deadlines of all connections closer.
func (l *Limiter) hurry() {
	l.mu.Lock()
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range conns {
		c.hurry()
	}
}

// byNow is the deadline that counts at present where by was set.
func (l *Limiter) byNow(by time.Time) time.Time {
	if by.IsZero() || !l.scarce.Load() {
		return by
	}
	if soon := time.Now().Add(HurriedTimeout); by.After(soon) {
		return soon
	}
	return by
}

func (c *limitedConn) hurry() {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	if by := c.limiter.byNow(c.readBy); by != c.readBy {
		c.readBy = by
		_ = c.Conn.SetReadDeadline(by)
	}
}

// SetReadDeadline sets until when the client may be silent, or less if connections are scarce.
func (c *limitedConn) SetReadDeadline(by time.Time) error {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	c.readBy = c.limiter.byNow(by)
	return c.Conn.SetReadDeadline(c.readBy)
}

// SetDeadline is SetReadDeadline and SetWriteDeadline.
func (c *limitedConn) SetDeadline(by time.Time) error {
	return errors.Join(c.SetWriteDeadline(by), c.SetReadDeadline(by))
}
