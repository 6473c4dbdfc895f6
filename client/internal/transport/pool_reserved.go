package transport

import (
	"context"
	"time"
)

// An overloaded server gives priority to renewals, but only on an open HTTP/1.1 connection: new
// connections and HTTP/2 wait with all other input. A connection that has carried a renewal is
// therefore reserved:
//
//   - It takes only renewals, so a burst of acquires cannot occupy it. Neither can a release, which
//     waits in the server's queue, unless it ends the client's last renewals.
//   - A renewal takes an idle reserved connection, or else any idle one. If none is reserved yet, it
//     opens one, whatever the pool's limits.
//   - Only the failure of a renewal casts doubt on it. Other requests time out in every overload.

// reserve marks c as a connection for renewals. Only the request that uses c may call it.
func (c *Conn) reserve() {
	if !c.reserved.Swap(true) {
		c.pool.numReserved.Add(1)
	}
}

// endReservation undoes reserve, for a connection that is being closed.
func (c *Conn) endReservation() {
	if c.reserved.Swap(false) {
		c.pool.numReserved.Add(-1)
	}
}

// claimsFirstReserved reports whether req should open the pool's first reserved connection. If so,
// the caller must call connectReserved.
func (p *pool) claimsFirstReserved(req *Request) bool {
	return req.Renewal && p.numReserved.Load() == 0 && p.tls.opensReserved.CompareAndSwap(false, true)
}

// connectReserved opens a TLS connection for renewals. It stays reserved even if the handshake
// outlasts the renewal that has started it.
func (p *pool) connectReserved(ctx context.Context) (*Conn, error) {
	defer p.tls.opensReserved.Store(false)

	conn, err := p.handshake(ctx)
	if err == nil {
		conn.reserve()
	}
	return conn, err
}

// closeReserved closes the idle reserved connections that have had no response since the given time.
func (p *pool) closeReserved(since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reserved.closeOlder(since)
	p.stopSweepIfEmptyLocked()
}

// hasReserved reports whether a reserved connection is idle that has had a response since the given
// time.
func (p *pool) hasReserved(since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.reserved) > 0 && p.reserved[len(p.reserved)-1].idleSince.After(since)
}
