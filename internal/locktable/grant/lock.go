package grant

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/ordered"
)

// Lock is a named lock. It exists only while it has claims, a lock delay, a limit or used permits.
type Lock struct {
	name    string
	slots   uint32 // the size of a semaphore; 0 for a read-write lock
	pending bool   // it is in Table.pending
	isTask  bool   // see NewTaskLock
	limited bool   // an operator's limit set slots
	paused  bool   // the limit is 0; slots keeps its previous value
	holders List
	waiters List
	extra   *lockExtra // nil if all its fields are zero
}

// lockExtra holds the fields that most locks do not need.
type lockExtra struct {
	delay   *lockDelay // nil without a lock delay
	permits permits
	rate    *rate    // nil unless the lock is a rate limit
	sponsor string   // see Lock.Sponsor
	below   *subtree // nil unless the lock is a tree

	ranks     *ordered.Set[rankedWaiter] // see Lock.rankIndex
	dependent int                        // see Lock.DependentWaiters
}

// permits tracks the semaphore permits that are in use.
type permits struct {
	taken uint64
	free  freeList // for numbered permits
}

// NewTaskLock returns the lock behind a task. Unlike an ordinary lock, it is not in any table, and
// the caller decides whom to grant it to, one holder at a time.
func NewTaskLock(name string) *Lock { return &Lock{name: strings.Clone(name), isTask: true} }

// Name returns the name of l.
func (l *Lock) Name() string { return l.name }

// Slots returns the size of a semaphore, or 0 for a read-write lock. It is meaningful only while l
// is Fixed.
func (l *Lock) Slots() uint32 { return l.slots }

// IsTask reports whether l was made by NewTaskLock.
func (l *Lock) IsTask() bool { return l.isTask }

// Holders returns the leases on l in the order of their grants.
func (l *Lock) Holders() *List { return &l.holders }

// Waiters returns the queue of l.
func (l *Lock) Waiters() *List { return &l.waiters }

// Election reports whether the first holder or the first waiter of l is a candidate. Either is
// enough, because older clients do not mark their campaigns.
func (l *Lock) Election() bool {
	h, w := l.holders.head, l.waiters.head
	return (h != nil && h.Candidate()) || (w != nil && w.Candidate())
}

// Limited reports whether an operator's limit sets the size of l.
func (l *Lock) Limited() bool { return l.limited }

// Paused reports whether an operator has set the limit of l to 0.
func (l *Lock) Paused() bool { return l.paused }

// Sponsor returns the name that SetSponsor recorded. It is cleared when a lock delay ends, unless l
// is a rate limit.
func (l *Lock) Sponsor() string {
	if l.extra == nil {
		return ""
	}
	return l.extra.sponsor
}

// SetSponsor records who is accountable for l while it is idle. The observer may call it while l
// is changing.
func (*Table) SetSponsor(l *Lock, name string) { l.ensureExtra().sponsor = strings.Clone(name) }

// NewestToken returns the highest fencing token among the leases that last beyond now, or 0. It
// searches from the newest lease, so it rarely visits more than one.
func (l *Lock) NewestToken(now Time) (token uint64) {
	c := l.holders.head
	for range l.holders.n {
		c = c.prev
		if _, deadline := c.Lease(); deadline > now {
			token = max(token, c.token)
			if !c.reentered { // no earlier lease has a higher fencing token
				break
			}
		}
	}
	return token
}

// retained reports whether l has any state that the table must keep.
func (l *Lock) retained() bool { return l.Fixed() || l.activeDelay() != nil }

// Fixed reports whether the kind of l cannot change, because l has claims, used permits or a limit.
func (l *Lock) Fixed() bool { return l.InUse() || l.limited || l.Taken() > 0 }

// InUse reports whether l has holders or waiters.
func (l *Lock) InUse() bool { return l.holders.n+l.waiters.n > 0 }

// Taken returns the number of permits in use; 0 for a read-write lock.
func (l *Lock) Taken() uint64 {
	if l.extra == nil {
		return 0
	}
	return l.extra.permits.taken
}

// activeDelay returns the lock delay of l, or nil.
func (l *Lock) activeDelay() *lockDelay {
	if l.extra == nil {
		return nil
	}
	return l.extra.delay
}

func (l *Lock) ensureExtra() *lockExtra {
	if l.extra == nil {
		l.extra = new(lockExtra)
	}
	return l.extra
}

// BlockedUntil returns when the lock delay of l ends, or 0 if there is none.
func (l *Lock) BlockedUntil() Time {
	if d := l.activeDelay(); d != nil {
		return d.until
	}
	return 0
}

// BlockedSeq returns the sequence number of the lock delay, or 0.
func (l *Lock) BlockedSeq() uint64 {
	if d := l.activeDelay(); d != nil {
		return d.seq
	}
	return 0
}

// Grantable reports whether a lease with the given mode and number of permits fits beside the
// holders, and l is neither delayed nor paused.
func (l *Lock) Grantable(m Mode, take uint32) bool {
	return l.activeDelay() == nil && !l.paused && l.Compatible(m, take)
}

// Compatible reports whether such a lease fits beside the holders.
func (l *Lock) Compatible(m Mode, take uint32) bool {
	switch {
	case l.holders.n == 0 && l.Taken() == 0:
		return true
	case l.slots > 0:
		return l.Taken()+uint64(take) <= uint64(l.slots)
	default:
		return m == Shared && l.holders.head.mode == Shared
	}
}

// lockDelay keeps a lock from being granted for a while after its holder was lost.
type lockDelay struct {
	lock  *Lock
	until Time
	seq   uint64
	timer HeapIndex
}

// Due implements Timer.
func (d *lockDelay) Due() Time { return d.until }

// TieBreak implements Timer.
func (d *lockDelay) TieBreak() uint64  { return d.seq }
func (d *lockDelay) heapIndex() *int32 { return d.timer.heapIndex() }

// startDelay delays l for d from now. It never shortens an existing delay.
func (t *Table) startDelay(l *Lock, d time.Duration) {
	if d <= 0 {
		return
	}
	until := t.now.Add(d)
	if l.activeDelay() == nil {
		l.ensureExtra().delay = &lockDelay{lock: l, until: until, seq: t.NextSeq()}
		t.timers.arm(l.extra.delay, t.now)
		for index := range t.indexesAbove(l) {
			index.delayed.Set(l.name, l)
		}
	}
	l.extra.delay.until = max(l.extra.delay.until, until)
}

// endDelay ends d. The caller must call ServePending.
func (t *Table) endDelay(d *lockDelay) {
	l := d.lock
	t.observer.Changing(l)
	t.timers.disarm(d)
	l.extra.delay = nil
	if l.rate() == nil {
		l.extra.sponsor = ""
	}
	for index := range t.indexesAbove(l) {
		index.delayed.Delete(l.name)
	}
	t.markPending(l)
	t.wakeRelated(l, Exclusive, Rank{})
}

// List is an intrusive doubly linked list of claims. The head's prev is the tail, which saves a
// pointer per list; the tail's next is nil.
type List struct {
	head   *Claim
	n      int32
	linked int32 // see Linked
}

// First returns the head, or nil. Use Claim.Next to iterate.
func (q *List) First() *Claim { return q.head }

// Last returns the tail, or nil.
func (q *List) Last() *Claim {
	if q.head == nil {
		return nil
	}
	return q.head.prev
}

// Len returns the number of claims.
func (q *List) Len() int { return int(q.n) }

// Linked returns the number of claims that can depend on other locks, through a shared session or a
// set, or that take several permits.
func (q *List) Linked() int { return int(q.linked) }

func (q *List) push(c *Claim) {
	c.next = nil
	if q.head == nil {
		q.head, c.prev = c, c
	} else {
		c.prev = q.head.prev
		c.prev.next = c
		q.head.prev = c
	}
	q.count(c, 1)
}

// insert puts c before next, or at the end if that is nil.
func (q *List) insert(c, next *Claim) {
	if next == nil {
		q.push(c)
		return
	}
	c.prev, c.next = next.prev, next
	if next == q.head {
		q.head = c
	} else {
		next.prev.next = c
	}
	next.prev = c
	q.count(c, 1)
}

func (q *List) remove(c *Claim) {
	switch {
	case c.prev == nil:
		panic("grant: the claim has already ended")
	case c == q.head:
		q.head = c.next
		if q.head != nil {
			q.head.prev = c.prev
		}
	case c.next == nil:
		q.head.prev = c.prev
		c.prev.next = nil
	default:
		c.prev.next, c.next.prev = c.next, c.prev
	}
	c.prev, c.next = nil, nil
	q.count(c, -1)
}

func (q *List) count(c *Claim, n int32) {
	q.n += n
	if c.linked() {
		q.linked += n
	}
}
