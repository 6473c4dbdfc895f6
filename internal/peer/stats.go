package peer

import (
	"sync"
	"sync/atomic"
	"time"
)

// Stats are the transport's metrics. All fields except Open are counters.
type Stats struct {
	Open            int    // open connections, incoming and outgoing
	Accepted        uint64 // incoming connections that completed the handshake
	Refused         uint64 // incoming connections that either side rejected after the hello
	Unauthenticated uint64 // incoming connections without a valid hello or certificate
	Limited         uint64 // incoming connections that exceeded a limit
	Dialled         uint64 // outgoing connections that completed the handshake
	DialFailed      uint64 // failed dials
	Sent            uint64 // calls sent
	Broken          uint64 // calls that were sent, and whose awaited response did not arrive
	Handled         uint64 // calls handled
}

type counters struct {
	accepted, refused, unauthenticated, limited, dialled, dialFailed, sent, broken, handled atomic.Uint64
}

// Stats returns the current metrics.
func (p *Peer) Stats() Stats {
	p.mu.Lock()
	open := len(p.conns)
	p.mu.Unlock()

	counts := &p.stats
	return Stats{
		Open:            open,
		Accepted:        counts.accepted.Load(),
		Refused:         counts.refused.Load(),
		Unauthenticated: counts.unauthenticated.Load(),
		Limited:         counts.limited.Load(),
		Dialled:         counts.dialled.Load(),
		DialFailed:      counts.dialFailed.Load(),
		Sent:            counts.sent.Load(),
		Broken:          counts.broken.Load(),
		Handled:         counts.handled.Load(),
	}
}

// A logLimiter allows one log message per logEvery.
type logLimiter struct {
	mu         sync.Mutex // guards the fields below
	last       time.Time
	suppressed int
}

// allow reports whether a message may be logged now and, if so, how many were suppressed since the
// last one.
func (s *logLimiter) allow() (suppressed int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	if !s.last.IsZero() && now.Sub(s.last) < logEvery {
		s.suppressed++
		return 0, false
	}
	suppressed, s.suppressed, s.last = s.suppressed, 0, now
	return suppressed, true
}
