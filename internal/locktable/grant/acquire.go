package grant

import (
	"math"
	"strings"
	"time"
)

// LockRequest names a lock and says how it is to be held.
type LockRequest struct {
	Name  string
	Slots uint32
	Per   time.Duration // the window of a rate limit, or 0
	Mode  Mode
	Take  uint32 // the number of semaphore permits
	Lock  *Lock  // nil if the table does not know the lock
	Tree  bool   // see Table.IndexTrees

	below *subtree // the index for a new tree
}

// Free reports whether w can be granted to r at once: it fits beside the holders, no waiter ranks
// before it, and no related lock blocks it. The queue of a task lock is ignored.
func (t *Table) Free(w LockRequest, r *Request) bool {
	if l := w.Lock; l != nil {
		if fits := l.Grantable(w.Mode, w.Take); !fits || l.isTask {
			return fits
		}
		if first := l.waiters.head; first != nil && first.Rank().Before(t.arrivalRank(r.HeadStart)) {
			return false
		}
	}
	return !t.blocked(t.probeFor(w, r))
}

// Grant grants a lock to a new key. The lock must be free, unless MayPass allows the grant.
func (t *Table) Grant(w LockRequest, r *Request) *Claim {
	if !t.Free(w, r) && !t.MayPass(w, r) {
		panic("grant: the lock is not free")
	}
	c := t.newClaim(t.prepare(w), w.Mode, w.Take, r)
	t.hold(c, t.nextToken())
	return c
}

// Reenter adds a reentrant lease for a session that already holds the lock. The lease has the same
// fencing token, and is granted ahead of all waiters and even during a lock delay.
func (t *Table) Reenter(held *Claim, r *Request) *Claim {
	t.observer.Changing(held.lock)
	c := t.newClaim(held.lock, held.mode, 1, r)
	t.hold(c, held.token)
	return c
}

// WaitDeadlines bound a wait. Until is its timeout (Never for none), and Grace is the time by which
// the client must poll again.
type WaitDeadlines struct{ Until, Grace Time }

// Queue adds a waiter for a new key. With together, it goes directly behind its session's waiter in
// the same mode: both are granted together, and if the first leaves the queue, the second keeps the
// position. For a client that has been polling, see pollerPosition.
func (t *Table) Queue(w LockRequest, r *Request, p WaitDeadlines, together bool) *Claim {
	c := t.newClaim(t.prepare(w), w.Mode, w.Take, r)
	t.joinQueue(c, together)
	t.await(c, p)
	return c
}

// joinQueue inserts c into its queue. A waiter that is not placed by its own rank takes its
// neighbour's rank, so that the queue stays sorted.
func (t *Table) joinQueue(c *Claim, together bool) {
	x, next := c.ensureExtra(), t.pollerPosition(c)
	switch other := t.companion(c); {
	case other != nil && together:
		x.rank, next = other.Rank(), other.next
	case next != nil:
		x.rank = next.Rank()
	case t.ranked && !c.lock.isTask:
		x.rank = Rank{t.now.Add(-c.Options().HeadStart), c.seq}
		next = t.firstAfter(c.lock, x.rank)
	}
	c.lock.waiters.insert(c, next)
	t.countWaiter(c)
}

// maxOvertaken is how far from the head a polling client can be inserted. Further back, its short
// wait would time out anyway.
const maxOvertaken = 100

// PollingWeight multiplies the time that a client has been polling, because the lock usually
// becomes free while the client is between attempts.
const PollingWeight = 3

// pollerPosition returns the waiter before which a polling client is inserted, or nil: the first
// one near the head that arrived after the client started polling. So that the insertion adds no
// dependencies between locks, c must be exclusive and for one permit of one lock, and so must that
// waiter.
//
// The client takes that waiter's rank, so the rank must be late enough too. Otherwise pollers could
// hand an early rank on to each other, and starve the waiters and trees that rank after it.
func (t *Table) pollerPosition(c *Claim) *Claim {
	if c.since == t.now { // the client has not been polling
		return nil
	}
	since := t.now - PollingWeight*(t.now-c.since) // when the client counts as having arrived
	w := c.lock.waiters.head
	for range maxOvertaken {
		if w == nil {
			break
		}
		arrivedLater := w.since.Add(-w.extra.HeadStart) > since
		ranksLater := t.version5 || Rank{since, math.MaxUint64}.Before(w.Rank())
		if arrivedLater && ranksLater && w.set() == nil && w.Take() == 1 {
			return w
		}
		w = w.next
	}
	return nil
}

// countWaiter updates the indexes and counters for c, which has joined its queue.
func (t *Table) countWaiter(c *Claim) {
	t.assignNumber(c)
	c.indexRank()
	t.indexWaiter(c)
	t.counts(c.lock).Waiters++
	if !c.lock.isTask {
		t.addWaiter(c)
	}
}

// companion returns the waiter that c, which is not queued yet, goes directly behind, or nil: the
// last one that is granted together with c, or else the session's first pool.
//
// If the pool gets this lock, c is granted with it. If not, c is left with the pool's position. Either
// way c passes the same waiters, so deadlock detection need not know which lock the pool will get.
func (t *Table) companion(c *Claim) (last *Claim) {
	if c.session == nil || c.session.waiting == 0 || c.lock.slots > 0 || c.lock.isTask || c.set() != nil {
		return nil
	}
	for _, x := range c.session.WaitersOn(c.lock) {
		if x != c && x.mode == c.mode && (x.Needed() == 0 || (last == nil && !t.version5)) {
			last = x
		}
	}
	return last
}

// RestartWait sets new deadlines for the waiter c.
func (t *Table) RestartWait(c *Claim, p WaitDeadlines) {
	t.observer.Changing(c.lock)
	t.await(c, p)
}

func (t *Table) await(c *Claim, p WaitDeadlines) {
	c.ensureExtra().until = p.Until
	c.deadline = p.Grace
	t.timers.arm(c, t.now)
}

// Poll restarts the grace period of the waiter c.
func (t *Table) Poll(c *Claim, grace Time) {
	t.observer.Changing(c.lock)
	c.deadline = grace
	t.timers.arm(c, t.now)
}

// GrantSet grants a set of free locks, sorted by name, to a new key with one fencing token.
func (t *Table) GrantSet(ws []LockRequest, r *Request) *Claim {
	for _, w := range ws {
		if !t.Free(w, r) {
			panic("grant: a lock of the set is not free")
		}
	}
	c := t.newSet(ws, r)
	token := t.nextToken()
	for _, m := range c.set().members {
		t.hold(m, token)
	}
	return c
}

// QueueSet queues a new key for each of its locks, even the free ones. Because it joins all queues
// in one step, two sets never wait for each other. The key gets all the locks if needed is 0, and
// otherwise the first that many that become available.
func (t *Table) QueueSet(ws []LockRequest, needed int, r *Request, p WaitDeadlines) *Claim {
	c := t.newSet(ws, r)
	c.set().needed = needed
	for _, m := range c.set().members {
		t.joinQueue(m, false)
	}
	t.await(c, p)
	return c
}

// newSet creates the claims of a new key and returns the primary. They are not yet linked to their
// locks.
func (t *Table) newSet(ws []LockRequest, r *Request) *Claim {
	s := &set{members: make([]*Claim, 0, len(ws))}
	for i, w := range ws {
		l := t.prepare(w)
		var c *Claim
		if i == 0 {
			c = t.newClaim(l, w.Mode, w.Take, r)
			c.ensureExtra().set = s
		} else {
			c = s.members[0].sibling(l, w.Mode, w.Take)
			if c.session != nil {
				c.session.link(c)
			}
		}
		s.members = append(s.members, c)
	}
	return s.members[0]
}

// prepare returns the lock for a new claim, creating it if necessary. It panics on a request that
// could lead to conflicting holders: a duplicate lock object, or a different kind of lock.
func (t *Table) prepare(w LockRequest) *Lock {
	l := w.Lock
	switch {
	case l == nil:
		l = t.newLock(w)
	case l.Fixed() || l.Tree() != w.Tree: // the request cannot change the kind of the lock
		if !l.Fits(w) {
			panic("grant: the lock is of another kind")
		}
		t.observer.Changing(l)
	case l.retained() || l.isTask: // it has only a lock delay or is an idle task lock, and takes the kind of w
		t.observer.Changing(l)
	default:
		panic("grant: the lock was deleted")
	}
	l.slots = w.Slots
	t.setPer(l, w.Per)
	return l
}

// Fits reports whether l is the kind of lock that w requests.
func (l *Lock) Fits(w LockRequest) bool {
	return l.slots == w.Slots && l.Per() == w.Per && l.Tree() == w.Tree
}

func (t *Table) newLock(w LockRequest) *Lock {
	l := &Lock{name: strings.Clone(w.Name)}
	if _, known := t.locks.Set(l.name, l); known {
		panic("grant: the lock already exists")
	}
	t.nameBytes += uint64(len(l.name))
	if w.Tree {
		t.addTree(l, w.below)
	}
	return l
}

// deleteLock removes l, which has no state left, from the table.
func (t *Table) deleteLock(l *Lock) {
	t.locks.Delete(l.name)
	t.nameBytes -= uint64(len(l.name))
	if l.rate() != nil {
		t.rates.Delete(l.name)
	}
	if l.Tree() {
		delete(t.trees, l.name)
	}
}
