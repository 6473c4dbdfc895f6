package grant

import (
	"strings"
	"time"
)

// Lock is one named lock while anybody holds it or waits for it, or while a delay blocks it.
type Lock struct {
	name    string
	slots   uint32 // 0: a readers-writer lock; otherwise so many permits
	pending bool   // its queue is to be looked at
	manual  bool
	limited bool // slots are what Limit has said
	holders List
	waiters List
	extra   *lockExtra // nil: all zero
}

// more is the part of a lock that most do without.
type lockExtra struct {
	delay   *lockDelay // nil: none
	permits permits
	rate    *rate // nil: permits come back with their holds
}

// permits are those of a semaphore that its holders have, or that have yet to come back.
type permits struct {
	taken uint64
	free  freeList // for those that have numbers
}

// NewManual returns a lock that is in no table. The user of the package grants it, by rules of its own and to one at a time.
func NewManual(name string) *Lock { return &Lock{name: strings.Clone(name), manual: true} }

// Name returns the name of l.
func (l *Lock) Name() string { return l.name }

// Slots returns how many permits l has, or 0 for a readers-writer lock. It means nothing unless that is Fixed.
func (l *Lock) Slots() uint32 { return l.slots }

// Manual reports whether l was made by NewManual.
func (l *Lock) Manual() bool { return l.manual }

// Holders returns who holds l, in the order of the grants.
func (l *Lock) Holders() *List { return &l.holders }

// Waiters returns the queue of l.
func (l *Lock) Waiters() *List { return &l.waiters }

// Limited reports whether Limit has said how many permits l has.
func (l *Lock) Limited() bool { return l.limited }

// retained reports whether there is anything to remember about l.
func (l *Lock) retained() bool { return l.Fixed() || l.activeDelay() != nil }

// Fixed reports whether the kind of l is fixed: somebody uses it, permits have yet to come back, or Limit has said it.
func (l *Lock) Fixed() bool { return l.InUse() || l.limited || l.Taken() > 0 }

// InUse reports whether anybody holds l or waits for it.
func (l *Lock) InUse() bool { return l.holders.n+l.waiters.n > 0 }

// Taken returns how many permits of l are taken; 0 of a readers-writer lock.
func (l *Lock) Taken() uint64 {
	if l.extra == nil {
		return 0
	}
	return l.extra.permits.taken
}

// activeDelay returns the delay that keeps l from being granted, or nil.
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

// BlockedUntil returns when the delay ends that keeps l from being granted, or 0 if there is none.
func (l *Lock) BlockedUntil() Time {
	if d := l.activeDelay(); d != nil {
		return d.until
	}
	return 0
}

// BlockedSeq returns the number of the delay, or 0.
func (l *Lock) BlockedSeq() uint64 {
	if d := l.activeDelay(); d != nil {
		return d.seq
	}
	return 0
}

// Grantable reports whether one more hold in that mode, or of so many permits, would conflict with none of the present ones, and no
// delay blocks l.
func (l *Lock) Grantable(m Mode, take uint32) bool {
	return l.activeDelay() == nil && l.Compatible(m, take)
}

// Compatible is Grantable without a look at delays.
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

// Due is when the delay ends.
func (d *lockDelay) Due() Time { return d.until }

// TieBreak is the number of the delay.
func (d *lockDelay) TieBreak() uint64  { return d.seq }
func (d *lockDelay) heapIndex() *int32 { return d.timer.heapIndex() }

// startDelay keeps l from being granted for d from now, unless it is blocked for longer already.
func (t *Table) startDelay(l *Lock, d time.Duration) {
	if d <= 0 {
		return
	}
	until := t.now.Add(d)
	if l.activeDelay() == nil {
		l.ensureExtra().delay = &lockDelay{lock: l, until: until, seq: t.NextSeq()}
		t.timers.arm(l.extra.delay, t.now)
	}
	l.extra.delay.until = max(l.extra.delay.until, until)
}

// endDelay ends the delay d.
func (t *Table) endDelay(d *lockDelay) {
	t.observer.Changing(d.lock)
	d.lock.extra.delay = nil
	t.serveQueue(d.lock)
}

// List is a list of claims from which any can be taken. The prev of the head is the tail, which saves a pointer in each
// lock; the next of the tail is nil.
type List struct {
	head   *Claim
	n      int32
	linked int32 // see Linked
}

// First returns the head, or nil. Claim.Next leads to the others.
func (q *List) First() *Claim { return q.head }

// Len returns the number of claims.
func (q *List) Len() int { return int(q.n) }

// Linked returns how many of the claims belong to shared sessions or sets, and so may have to do with other locks, or take several
// permits.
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
		panic("grant: the claim has ended before")
	case c == q.head:
		if q.head = c.next; q.head != nil {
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
