package grant

import (
	"strings"
	"time"
)

// Session is a shared session: one TTL for any number of claims.
type Session struct {
	id       string
	key      Key // the ID as a Key, for comparison with lock keys
	seq      uint64
	ttl      time.Duration
	deadline Time
	attrs    Attrs

	head, tail *Claim // all claims by seq; the members of a set are adjacent
	n          int
	keys       int // like n, but a set counts once
	waiting    int // waiters for ordinary locks
	timer      HeapIndex
	counted    bool   // it is part of Table.holdAndWait
	oldest     *Claim // the oldest of those waiters, or nil
}

// ID returns the session ID.
func (s *Session) ID() string { return s.id }

// Key returns the session ID as a Key.
func (s *Session) Key() Key { return s.key }

// Seq returns the sequence number of s.
func (s *Session) Seq() uint64 { return s.seq }

// TTL returns the time to live that a renewal grants.
func (s *Session) TTL() time.Duration { return s.ttl }

// Deadline returns when s expires unless it is renewed.
func (s *Session) Deadline() Time { return s.deadline }

// Attrs returns the caller's data for s.
func (s *Session) Attrs() Attrs { return s.attrs }

// First returns the oldest claim, or nil. Use Claim.NextInSession to iterate.
func (s *Session) First() *Claim { return s.head }

// Len returns the number of claims. A set counts once per lock.
func (s *Session) Len() int { return s.n }

// Keys returns the number of lock keys. A set counts once.
func (s *Session) Keys() int { return s.keys }

// NumWaiting returns the number of waiters for ordinary locks.
func (s *Session) NumWaiting() int { return s.waiting }

// Due implements Timer.
func (s *Session) Due() Time { return s.deadline }

// TieBreak implements Timer.
func (s *Session) TieBreak() uint64  { return s.seq }
func (s *Session) heapIndex() *int32 { return s.timer.heapIndex() }

func (s *Session) link(c *Claim) {
	x := c.ensureExtra()
	x.sessionPrev, x.sessionNext = s.tail, nil
	if s.tail == nil {
		s.head = c
	} else {
		s.tail.extra.sessionNext = c
	}
	s.tail = c
	s.n++
	if c.Primary() == c {
		s.keys++
	}
}

func (s *Session) unlink(c *Claim) {
	x := c.extra
	if x.sessionPrev == nil {
		s.head = x.sessionNext
	} else {
		x.sessionPrev.extra.sessionNext = x.sessionNext
	}
	if x.sessionNext == nil {
		s.tail = x.sessionPrev
	} else {
		x.sessionNext.extra.sessionPrev = x.sessionPrev
	}
	x.sessionPrev, x.sessionNext = nil, nil
	s.n--
	if c.Primary() == c {
		s.keys--
	}
}

// all returns the single and primary claims of s, oldest first.
func (s *Session) all() []*Claim {
	cs := make([]*Claim, 0, s.keys)
	for c := s.head; c != nil; c = c.extra.sessionNext {
		if c.Primary() == c {
			cs = append(cs, c)
		}
	}
	return cs
}

// WaitersOn returns the waiters of s for l. It walks the queue or the session's claims, whichever
// is shorter.
func (s *Session) WaitersOn(l *Lock) []*Claim {
	var cs []*Claim
	if l.waiters.Len() < s.n {
		for c := l.waiters.head; c != nil; c = c.next {
			if c.session == s {
				cs = append(cs, c)
			}
		}
		return cs
	}
	for c := s.head; c != nil; c = c.extra.sessionNext {
		if c.lock == l && c.Waiting() {
			cs = append(cs, c)
		}
	}
	return cs
}

// HoldOn returns a lease of s on l, or nil. It walks the holders or the session's claims, whichever
// is shorter.
func (s *Session) HoldOn(l *Lock) *Claim {
	if l.holders.Len() < s.n {
		for c := l.holders.head; c != nil; c = c.next {
			if c.session == s {
				return c
			}
		}
		return nil
	}
	for c := s.head; c != nil; c = c.extra.sessionNext {
		if c.lock == l && !c.Waiting() {
			return c
		}
	}
	return nil
}

// OpenSession creates a shared session. The ID must be unused.
func (t *Table) OpenSession(id Key, ttl time.Duration, attrs Attrs) *Session {
	attrs.Owner, attrs.Metadata = strings.Clone(attrs.Owner), strings.Clone(attrs.Metadata)
	s := &Session{id: id.Reveal(), key: id, seq: t.NextSeq(), ttl: ttl, deadline: t.now.Add(ttl), attrs: attrs}
	t.sessions.Set(s.id, s)
	t.timers.arm(s, t.now)
	return s
}

// RenewSession restarts the TTL of s. A positive ttl replaces it.
func (t *Table) RenewSession(s *Session, ttl time.Duration) {
	t.observer.ChangingSession(s)
	if ttl > 0 {
		s.ttl = ttl
	}
	s.deadline = t.now.Add(s.ttl)
	t.timers.arm(s, t.now)
}

// Renew restarts the TTL of the private lease c. A positive ttl replaces it.
func (t *Table) Renew(c *Claim, ttl time.Duration) {
	t.observer.Changing(c.lock)
	if ttl > 0 {
		c.ttl = ttl
	}
	c.deadline = t.now.Add(c.ttl)
	t.timers.arm(c, t.now)
}

// RenewAll restarts the TTL of every private lease on l and the grace period of every waiter.
func (t *Table) RenewAll(l *Lock, grace Time) {
	t.observer.Changing(l)
	for c := l.holders.head; c != nil; c = c.next {
		if c.session == nil && c.Primary() == c {
			c.deadline = t.now.Add(c.ttl) // a later deadline need not be armed; see timers
		}
	}
	for c := l.waiters.head; c != nil; c = c.next {
		if c.Primary() == c {
			c.deadline = grace
			t.timers.arm(c, t.now)
		}
	}
}

// EndSession ends s, its leases (for the given reason) and its waiters, and returns the number of
// keys that held a lease. No queue is served until all its claims have ended, so nothing is granted
// to the ending session.
func (t *Table) EndSession(s *Session, reason EndReason) (ended int) {
	t.observer.ChangingSession(s)
	t.timers.disarm(s)
	t.sessions.Delete(s.id)
	delete(t.holdings, s)
	t.observer.SessionEnds(s, reason)
	for _, c := range s.all() {
		t.markAllPending(c)
		if c.Waiting() {
			t.end(c, Cancelled, true)
		} else {
			t.end(c, reason, true)
			ended++
		}
	}
	t.observer.SessionEnded(s)
	t.ServePending()
	return ended
}
