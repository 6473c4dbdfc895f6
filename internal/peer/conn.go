package peer

import (
	"net"
	"sync"
)

// A conn is a connection that the Peer tracks from before its handshake until it is closed.
type conn struct {
	net.Conn // raw, or the *tls.Conn around it; set before the conn is shared
	raw      net.Conn
	p        *Peer
	outgoing bool
	host     string // the remote IP address
	dialled  string // the host:port of an outgoing connection; set before its handshake

	// Set under p.mu when the handshake completes. Until then, remote is empty.
	kind   Kind
	remote Identity

	once sync.Once
}

// track registers a new connection. It returns nil if a connection limit is reached or the Peer is
// closed.
func (p *Peer) track(raw net.Conn, outgoing bool) *conn {
	c := &conn{Conn: raw, raw: raw, p: p, outgoing: outgoing, host: hostOf(raw.RemoteAddr())}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}

	if !outgoing {
		if p.accepted >= maxConns || p.perHost[c.host] >= maxConnsPerHost ||
			p.handshakes >= maxHandshakes || p.handshakesPerHost[c.host] >= maxHandshakesPerHost {
			p.stats.limited.Add(1)
			return nil
		}
		p.accepted++
		p.handshakes++
		p.perHost[c.host]++
		p.handshakesPerHost[c.host]++
	}

	p.conns[c] = struct{}{}
	return c
}

// establish records the remote identity after the handshake. It returns false if the connection is
// closed or that instance has too many connections.
func (c *conn) establish(remote Identity, kind Kind) bool {
	p := c.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, open := p.conns[c]; !open {
		return false
	}

	if !c.outgoing {
		if p.perInstance[remote.Instance] >= maxConnsPerInstance {
			p.stats.limited.Add(1)
			return false
		}
		p.perInstance[remote.Instance]++
		p.handshakes--
		decrement(p.handshakesPerHost, c.host)
	}

	c.remote, c.kind = remote, kind
	return true
}

// remoteInfo returns the remote identity and the kind. Both are zero until the handshake completes.
func (c *conn) remoteInfo() (Identity, Kind) {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	return c.remote, c.kind
}

func (c *conn) untrack() {
	p := c.p
	defer func() {
		if remote, _ := c.remoteInfo(); remote.Name != "" && p.config.Ended != nil {
			p.config.Ended(remote)
		}
	}()

	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
	if c.outgoing {
		return
	}

	p.accepted--
	decrement(p.perHost, c.host)
	if c.remote.Name == "" {
		p.handshakes--
		decrement(p.handshakesPerHost, c.host)
	} else {
		decrement(p.perInstance, c.remote.Instance)
	}
}

// decrement decrements counts[key] and deletes the key at zero.
func decrement(counts map[string]int, key string) {
	if counts[key]--; counts[key] <= 0 {
		delete(counts, key)
	}
}

// Close closes the connection gracefully, so that the other side reads EOF.
func (c *conn) Close() error {
	c.once.Do(c.untrack)
	return c.Conn.Close()
}

// abort closes the socket immediately, without a TLS close_notify.
func (c *conn) abort() {
	c.once.Do(c.untrack)
	_ = c.raw.Close()
}
