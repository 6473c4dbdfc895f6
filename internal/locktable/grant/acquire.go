package grant

import (
	"strings"
	"time"
)

// LockRequest is a lock that is asked for, and how.
type LockRequest struct {
	Name  string
	Slots uint32
	Per   time.Duration // after which permits come back, or 0: with their hold
	Mode  Mode
	Take  uint32 // permits of a semaphore
	Lock  *Lock  // nil: nobody knows it yet
}

// Free reports whether the lock can be granted at once: it can have one more holder, and nobody waits for it. Those who wait for a
// manual lock do not count.
func (w LockRequest) Free() bool {
	l := w.Lock
	return l == nil || (l.waiters.n == 0 || l.manual) && l.Grantable(w.Mode, w.Take)
}

// Grant gives a lock that is free to a new key.
func (t *Table) Grant(w LockRequest, r *Request) *Claim {
	mustBeFree(w)
	c := t.newClaim(t.prepare(w), w.Mode, w.Take, r)
	t.hold(c, t.nextToken())
	return c
}

func mustBeFree(w LockRequest) {
	if !w.Free() {
		panic("grant: the lock is not free")
	}
}

// Reenter counts one more hold of a session that holds the lock already: with the same token, before all waiters, and even during
// a delay.
func (t *Table) Reenter(held *Claim, r *Request) *Claim {
	t.observer.Changing(held.lock)
	c := t.newClaim(held.lock, held.mode, 1, r)
	t.hold(c, held.token)
	return c
}

// WaitDeadlines is how long a place in a queue lasts: until the wait is over (Never: it has no end), or the client has not been heard
// of by the end of its grace.
type WaitDeadlines struct{ Until, Grace Time }

// Queue gives a new key a place in the queue. With together, that is right behind the place that its session already has there in the same
// mode: both are granted together, and if the first is given up, the other keeps its position. If its client has polled before, passes says
// where the place is. Otherwise it is at the end of the queue.
func (t *Table) Queue(w LockRequest, r *Request, p WaitDeadlines, together bool) *Claim {
	c := t.newClaim(t.prepare(w), w.Mode, w.Take, r)
	t.joinQueue(c, together)
	t.await(c, p)
	return c
}

func (t *Table) joinQueue(c *Claim, together bool) {
	q := &c.lock.waiters
	if other := c.lastOfSession(); other != nil && together {
		q.insert(c, other.next)
	} else {
		q.insert(c, t.pollerPosition(c))
	}
	t.countWaiter(c)
}

// maxOvertaken is how many places at the head of a queue a client that polls can pass. Behind them, its short wait would be in vain.
const maxOvertaken = 100

// pollingWeight is how often the time counts for which a client has polled: locks mostly become free while it is away.
const pollingWeight = 3

// pollerPosition returns the first of the places at the head that came after the client of c had asked first, or nil. So that c makes nobody wait
// for more than before, it must be exclusive, for one lock and one permit, and passes no place that is for more.
func (t *Table) pollerPosition(c *Claim) *Claim {
	if c.since == t.now {
		return nil
	}
	w, since := c.lock.waiters.head, t.now-pollingWeight*(t.now-c.since)
	for range maxOvertaken {
		if w == nil || w.since > since && w.set() == nil && w.Take() == 1 {
			return w
		}
		w = w.next
	}
	return nil
}

func (t *Table) countWaiter(c *Claim) {
	t.assignNumber(c)
	t.counts(c.lock).Waiters++
	if s := c.session; s != nil && !c.lock.manual {
		if s.waiting++; s.waiting == 1 {
			s.oldest = c
		}
	}
}

// lastOfSession returns the last of the places that are granted together with c, which has no place yet, or nil. A pool may get another lock.
func (c *Claim) lastOfSession() (last *Claim) {
	if c.session == nil || c.session.waiting == 0 || c.lock.slots > 0 || c.lock.manual || c.set() != nil {
		return nil
	}
	for _, x := range c.session.WaitersOn(c.lock) {
		if x != c && x.mode == c.mode && x.Enough() == 0 {
			last = x
		}
	}
	return last
}

// RestartWait starts the wait and the grace of the place c anew.
func (t *Table) RestartWait(c *Claim, p WaitDeadlines) {
	t.observer.Changing(c.lock)
	t.await(c, p)
}

func (t *Table) await(c *Claim, p WaitDeadlines) {
	c.ensureExtra().until = p.Until
	c.deadline = p.Grace
	t.timers.arm(c, t.now)
}

// Poll starts the grace of the place c anew: its client was heard of.
func (t *Table) Poll(c *Claim, grace Time) {
	t.observer.Changing(c.lock)
	c.deadline = grace
	t.timers.arm(c, t.now)
}

// GrantSet gives a set of locks that are all free to a new key, with one token. They come in the order of their names.
func (t *Table) GrantSet(ws []LockRequest, r *Request) *Claim {
	for _, w := range ws {
		mustBeFree(w)
	}
	c := t.newSet(ws, r)
	token := t.nextToken()
	for _, m := range c.set().members {
		t.hold(m, token)
	}
	return c
}

// QueueSet gives a new key a place at the end of the queue of each of its locks, also of those that are free. Since it takes them
// in one step, two sets never wait for each other. It gets them all (enough = 0), or the first that it can have, if so many are enough.
func (t *Table) QueueSet(ws []LockRequest, enough int, r *Request, p WaitDeadlines) *Claim {
	c := t.newSet(ws, r)
	c.set().enough = enough
	for _, m := range c.set().members {
		t.joinQueue(m, false)
	}
	t.await(c, p)
	return c
}

// newSet makes the claims of a fresh key and returns their primary. They are in no list of their locks yet.
func (t *Table) newSet(ws []LockRequest, r *Request) *Claim {
	s := &set{members: make([]*Claim, 0, len(ws))}
	for i, w := range ws {
		l := t.prepare(w)
		var c *Claim
		if i == 0 {
			c = t.newClaim(l, w.Mode, w.Take, r)
			c.ensureExtra().set = s
		} else if c = s.members[0].sibling(l, w.Mode, w.Take); c.session != nil {
			c.session.link(c)
		}
		s.members = append(s.members, c)
	}
	return s.members[0]
}

// prepare returns the lock that w is about, made if nobody knows it, as one that somebody is about to hold or wait for. It panics
// where two locks of one name, or a lock of two kinds, could come to have two holders.
func (t *Table) prepare(w LockRequest) *Lock {
	l := w.Lock
	switch {
	case l == nil:
		l = t.newLock(w.Name)
	case l.Fixed():
		if !l.Fits(w) {
			panic("grant: the lock is of another kind")
		}
		t.observer.Changing(l)
	case l.retained() || l.manual:
		t.observer.Changing(l)
	default:
		panic("grant: the lock is forgotten")
	}
	l.slots = w.Slots
	t.setPer(l, w.Per)
	return l
}

// Fits reports whether l has as many permits as w says, and of the same kind.
func (l *Lock) Fits(w LockRequest) bool { return l.slots == w.Slots && l.Per() == w.Per }

func (t *Table) newLock(name string) *Lock {
	l := &Lock{name: strings.Clone(name)}
	if _, known := t.locks.Set(l.name, l); known {
		panic("grant: the lock is known")
	}
	t.nameBytes += uint64(len(l.name))
	return l
}

// Limit has a lock that nobody uses, or whose permits come back in the same way, keep so many permits, whatever its users say, and also
// while nobody uses it. Places for more permits than that are lost. With no slots, the limit ends: the lock keeps its permits until nobody
// uses it.
func (t *Table) Limit(w LockRequest) *Lock {
	l := w.Lock
	switch {
	case l == nil:
		l = t.newLock(w.Name)
	case l.InUse() && (l.slots == 0 || w.Slots > 0 && (l.Per() > 0) != (w.Per > 0)):
		panic("grant: the lock is in use without such permits")
	default:
		t.observer.Changing(l)
	}
	if l.limited = w.Slots > 0; l.limited {
		l.slots = w.Slots
		t.setPer(l, w.Per)
	} else if l.rate() == nil {
		l.slots = max(l.slots, uint32(l.Taken()))
	}
	t.markPending(l)
	for c := l.waiters.head; c != nil; {
		heavy := c
		if c = c.next; heavy.Take() > l.slots {
			t.markAllPending(heavy)
			t.end(heavy.Primary(), Cancelled, false)
		}
	}
	t.grantPending()
	return l
}

// Draft returns a claim as it would stand in the queue if a session had it. It is in no table and in no list, and good for
// questions only. The lock is known.
func Draft(w LockRequest, s *Session, owner string) *Claim {
	c := &Claim{lock: w.Lock, session: s, mode: w.Mode, extra: &extra{Attrs: Attrs{Owner: owner}}}
	c.setTake(w.Take, "", 0)
	return c
}

// DraftSet is Draft for a set of locks. Locks that the table does not know are left out, since they are in nobody's way. There is at least
// one other.
func DraftSet(ws []LockRequest, enough int, s *Session, owner string) *Claim {
	set := &set{enough: enough}
	for _, w := range ws {
		if w.Lock != nil {
			c := Draft(w, s, owner)
			c.extra.set = set
			set.members = append(set.members, c)
		} else if enough > 0 {
			set.enough--
		}
	}
	return set.members[0]
}
