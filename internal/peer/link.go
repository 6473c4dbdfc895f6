package peer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// A link is the outgoing call state for one address: a session, a dial in progress, or the last
// dial error.
type link struct {
	p    *Peer
	addr string

	mu       sync.Mutex // guards the fields below
	session  *session
	attempt  *attempt
	failures int
	retryAt  time.Time
	lastErr  error
}

// An attempt is a dial in progress, shared by all concurrent callers.
type attempt struct {
	done    chan struct{} // closed once session and err are set
	session *session
	err     error
}

// link returns the link to addr, creating it if necessary.
func (p *Peer) link(addr string) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, unreachable(addr, net.ErrClosed)
	}

	l := p.links[addr]
	if l != nil {
		return l, nil
	}

	if len(p.links) >= maxLinks {
		p.sweepLocked()
	}
	if len(p.links) >= maxLinks {
		return nil, unreachable(addr,
			fmt.Errorf("already connected to %d other addresses, which is the limit", maxLinks))
	}

	l = &link{p: p, addr: addr}
	p.links[addr] = l
	return l, nil
}

// sweepLocked removes links that have neither a live session nor a dial in progress. Callers that
// still hold such a link may keep using it. The lock order is p.mu, then link.mu.
func (p *Peer) sweepLocked() {
	for addr, link := range p.links {
		link.mu.Lock()
		idle := link.attempt == nil && (link.session == nil || link.session.failed())
		link.mu.Unlock()
		if idle {
			delete(p.links, addr)
		}
	}
}

// connect returns a live session, dialing if necessary. The session may fail at any time.
func (l *link) connect(ctx context.Context) (*session, error) {
	dialing, current, err := l.sessionOrDial()
	if dialing == nil {
		return current, err
	}

	select {
	case <-dialing.done:
		return dialing.session, dialing.err
	case <-ctx.Done():
		return nil, unreachable(l.addr, cause(ctx))
	}
}

// sessionOrDial returns the dial to wait for, which it starts if necessary, or a live session, or
// the last dial's error while its backoff lasts. Exactly one of the results is set.
func (l *link) sessionOrDial() (dialing *attempt, current *session, err error) {
	kind := Call
	if l.p.config.Self().ClusterID == "" {
		kind = Join
	}

	l.mu.Lock()
	dialing, current, err = l.sessionOrDialLocked(kind)
	started := dialing != nil && l.attempt == nil
	if started {
		l.attempt = dialing
	}
	l.mu.Unlock()

	// spawn takes p.mu, so it must be called without l.mu.
	if started && !l.p.spawn(func() { l.dial(dialing, kind) }) {
		l.finish(dialing, nil, unreachable(l.addr, net.ErrClosed))
	}
	return dialing, current, err
}

// sessionOrDialLocked is like sessionOrDial, but the caller must record and start a new dial.
func (l *link) sessionOrDialLocked(kind Kind) (dialing *attempt, current *session, err error) {
	current = l.session
	if current != nil && !current.failed() {
		if current.kind == kind {
			return nil, current, nil
		}
		current.retire() // opened before this node joined its cluster
		l.session = nil
	}

	if l.attempt != nil {
		return l.attempt, nil, nil
	}
	if l.lastErr != nil && time.Now().Before(l.retryAt) {
		return nil, nil, l.lastErr
	}
	return &attempt{done: make(chan struct{})}, nil, nil
}

func (l *link) dial(dialing *attempt, kind Kind) {
	session, err := l.p.openSession(l.p.ctx, l.addr, kind)
	l.finish(dialing, session, err)
}

func (l *link) finish(dialing *attempt, session *session, err error) {
	l.mu.Lock()
	l.attempt, l.session, l.lastErr = nil, session, err
	if err == nil {
		l.failures = 0
	} else {
		l.failures++
		l.retryAt = time.Now().Add(backoff(l.failures))
	}
	l.mu.Unlock()

	dialing.session, dialing.err = session, err
	close(dialing.done)
}

// backoff returns the delay after the given number of consecutive failures, with ±12.5% jitter so
// that nodes do not retry in lockstep.
func backoff(failures int) time.Duration {
	delay := min(minBackoff<<min(failures-1, 10), maxBackoff)
	return delay - delay/8 + rand.N(delay/4)
}

// openSession dials addr, and starts a session on the new connection.
func (p *Peer) openSession(ctx context.Context, addr string, kind Kind) (*session, error) {
	conn, err := p.dialCounted(ctx, addr, kind)
	if err != nil {
		return nil, err
	}

	session := newSession(addr, conn, kind)
	if !p.spawn(session.write) || !p.spawn(session.read) {
		session.end(net.ErrClosed)
		return nil, unreachable(addr, net.ErrClosed)
	}
	return session, nil
}

func (p *Peer) dialCounted(ctx context.Context, addr string, kind Kind) (*conn, error) {
	conn, err := p.dial(ctx, addr, kind)
	if err != nil {
		p.stats.dialFailed.Add(1)
	} else {
		p.stats.dialled.Add(1)
	}
	return conn, err
}

// Call sends request to the node at addr and returns the response, which the caller owns. request
// may be up to MaxPayload bytes and must not be modified, even after Call returns.
//
// All calls to an address share one connection, which is opened on demand. After a failed dial,
// calls fail immediately until the next attempt, with a backoff of up to about half a second.
//
// Canceling ctx also cancels the context of the remote Handle. The error then wraps ctx's error,
// and ErrBroken if the request had been sent or ErrUnreachable if not.
func (p *Peer) Call(ctx context.Context, addr string, request []byte) ([]byte, error) {
	if len(request) > MaxPayload {
		return nil, unreachable(addr,
			fmt.Errorf("request of %d bytes exceeds the limit of %d", len(request), MaxPayload))
	}

	err := errRetired
	// A session that has just ended has not queued the request, so trying another cannot send it
	// twice.
	for range 3 {
		var addrLink *link
		if addrLink, err = p.link(addr); err != nil {
			return nil, err
		}

		var current *session
		if current, err = addrLink.connect(ctx); err != nil {
			return nil, err
		}

		var response []byte
		if response, err = current.call(ctx, request); !errors.Is(err, errRetired) {
			p.count(ctx, err)
			return response, err
		}
	}
	return nil, unreachable(addr, err)
}

// CallForJoin is like Call, but uses a dedicated connection of kind Join, so it can reach a node
// that has not joined a cluster yet.
func (p *Peer) CallForJoin(ctx context.Context, addr string, request []byte) ([]byte, error) {
	session, err := p.openSession(ctx, addr, Join)
	if err != nil {
		return nil, err
	}
	defer session.retire()

	response, err := session.call(ctx, request)
	p.count(ctx, err)
	return response, err
}

// count records the result of a call. One that is canceled without a cause is not broken: its
// response is no longer needed, for example because a quorum has responded.
func (p *Peer) count(ctx context.Context, err error) {
	switch {
	case errors.Is(err, ErrUnreachable):
		return
	case errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), context.Canceled):
	case errors.Is(err, ErrBroken):
		p.stats.broken.Add(1)
	}
	p.stats.sent.Add(1)
}
