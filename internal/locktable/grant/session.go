package grant

import (
	"strings"
	"time"
)

// Session is a shared session: a lease that holds any number of claims.
type Session struct {
	id       string
	key      Key // id again, in the form in which ids are compared with keys
	seq      uint64
	ttl      time.Duration
	deadline Time
	attrs    Attrs

	head, tail *Claim // all claims, in the order of seq; the members of a set one after the other
	n          int
	keys       int // how many they are when a set counts as one
	waiting    int // how many of the n wait for locks that are not manual
	timer      HeapIndex
	oldest     *Claim // of those places, or nil
}

// ID returns the id of s.
func (s *Session) ID() string { return s.id }

// Key returns the id of s as a key.
func (s *Session) Key() Key { return s.key }

// Seq returns the number of s.
func (s *Session) Seq() uint64 { return s.seq }

// TTL returns the lifetime that a renewal gives.
func (s *Session) TTL() time.Duration { return s.ttl }

// Deadline returns when s expires unless it is renewed.
func (s *Session) Deadline() Time { return s.deadline }

// Attrs returns what the user keeps with s.
func (s *Session) Attrs() Attrs { return s.attrs }

// First returns the oldest claim, or nil. Claim.NextInSession leads to the others.
func (s *Session) First() *Claim { return s.head }

// Len returns the number of claims, those of a set one by one.
func (s *Session) Len() int { return s.n }

// Keys returns the number of keys that stand for the claims.
func (s *Session) Keys() int { return s.keys }

// NumWaiting returns how many claims wait for locks that are not manual.
func (s *Session) NumWaiting() int { return s.waiting }

// Due is when s expires.
func (s *Session) Due() Time { return s.deadline }

// TieBreak is the number of s.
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

// all returns the claims of s, oldest first; of a set, its primary.
func (s *Session) all() []*Claim {
	cs := make([]*Claim, 0, s.keys)
	for c := s.head; c != nil; c = c.extra.sessionNext {
		if c.Primary() == c {
			cs = append(cs, c)
		}
	}
	return cs
}

// WaitersOn returns the places of s in the queue of l, oldest first. It walks the shorter of the two lists.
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

// HoldOn returns one of the holds of s on l, or nil. It walks the shorter of the two lists.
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

// OpenSession begins a shared session. The id is not in use.
func (t *Table) OpenSession(id Key, ttl time.Duration, n Attrs) *Session {
	n.Owner, n.Metadata = strings.Clone(n.Owner), strings.Clone(n.Metadata)
	s := &Session{id: id.Reveal(), key: id, seq: t.NextSeq(), ttl: ttl, deadline: t.now.Add(ttl), attrs: n}
	t.sessions.Set(s.id, s)
	t.timers.arm(s, t.now)
	return s
}

// RenewSession starts the lifetime of s anew, with another length unless ttl is 0.
func (t *Table) RenewSession(s *Session, ttl time.Duration) {
	t.observer.ChangingSession(s)
	if ttl > 0 {
		s.ttl = ttl
	}
	s.deadline = t.now.Add(s.ttl)
	t.timers.arm(s, t.now)
}

// Renew starts the lifetime of the private hold c anew, with another length unless ttl is 0.
func (t *Table) Renew(c *Claim, ttl time.Duration) {
	t.observer.Changing(c.lock)
	if ttl > 0 {
		c.ttl = ttl
	}
	c.deadline = t.now.Add(c.ttl)
	t.timers.arm(c, t.now)
}

// RenewAll starts the lifetimes of all private holds on l anew, and the grace of all who wait.
func (t *Table) RenewAll(l *Lock, grace Time) {
	t.observer.Changing(l)
	for c := l.holders.head; c != nil; c = c.next {
		if c.session == nil && c.Primary() == c {
			c.deadline = t.now.Add(c.ttl)
		}
	}
	for c := l.waiters.head; c != nil; c = c.next {
		if c.Primary() == c {
			c.deadline = grace
			t.timers.arm(c, t.now)
		}
	}
}

// EndSession ends the session with all that lives in it, its holds as h, and returns the number of their keys. No queue is looked
// at before all claims of the session are gone: nothing is granted to a dead session.
func (t *Table) EndSession(s *Session, h EndReason) (ended int) {
	t.observer.ChangingSession(s)
	t.timers.disarm(s)
	t.sessions.Delete(s.id)
	t.observer.SessionEnds(s, h)
	for _, c := range s.all() {
		t.markAllPending(c)
		if c.Waiting() {
			t.end(c, Cancelled, true)
		} else {
			t.end(c, h, true)
			ended++
		}
	}
	t.observer.SessionEnded(s)
	t.grantPending()
	return ended
}
