package grant

import "slices"

// Places in a queue have numbers, so that a position can be told without a walk through the queue. After a place in the middle has left or
// joined, the numbers no longer count the places: then the queue has gaps.

// gaps are the numbers at which a queue has one place removed, and those at which it has one inserted, in order.
type gaps struct{ removed, inserted []uint64 }

// firstNumber is that of a place in an empty queue. Places that come before others have lower numbers.
const firstNumber = 1 << 32

// A queue is numbered anew when it has as many gaps as places, and these.
const spareGaps = 32

// Position returns where the place c stands in its queue, from 1 on, or most if that is removed. Apart from the places that a session has right
// behind each other, it takes no longer in a long queue.
func (t *Table) Position(c *Claim, limit int) int {
	q, n := &c.lock.waiters, 1
	for p := c; p != q.head && p.prev.extra.number == c.extra.number && n < limit; p = p.prev {
		n++
	}
	n += int(c.extra.number - q.head.extra.number)
	if g := t.gaps[c.lock]; g != nil {
		removed, _ := slices.BinarySearch(g.removed, c.extra.number)
		inserted, _ := slices.BinarySearch(g.inserted, c.extra.number)
		n += inserted - removed
	}
	return min(n, limit)
}

// assignNumber gives c, which has just joined the queue, the number before the first one or behind the last one. In the middle it shares that of
// the place before it.
func (t *Table) assignNumber(c *Claim) {
	x := c.ensureExtra()
	switch q := &c.lock.waiters; {
	case q.n == 1:
		x.number = firstNumber
	case c == q.head:
		x.number = c.next.extra.number - 1
	case c.next == nil:
		x.number = c.prev.extra.number + 1
	default:
		x.number = c.prev.extra.number
		t.shift(c.lock, func(g *gaps) { g.inserted, g.removed = change(g.inserted, g.removed, x.number) })
	}
}

// retireNumber comes after the place with the number n has left the queue of l.
func (t *Table) retireNumber(l *Lock, n uint64) {
	q := &l.waiters
	if q.head == nil {
		delete(t.gaps, l)
		return
	}
	first, last := q.head.extra.number, q.head.prev.extra.number
	if first <= n && n <= last {
		t.shift(l, func(g *gaps) { g.removed, g.inserted = change(g.removed, g.inserted, n) })
	}
	if g := t.gaps[l]; g != nil {
		g.removed, g.inserted = inRange(g.removed, first, last), inRange(g.inserted, first, last)
		if len(g.removed)+len(g.inserted) == 0 {
			delete(t.gaps, l)
		}
	}
}

// shift changes the gaps of l, and numbers its places anew if there are too many.
func (t *Table) shift(l *Lock, change func(g *gaps)) {
	g := t.gaps[l]
	if g == nil {
		g = new(gaps)
		if t.gaps == nil {
			t.gaps = make(map[*Lock]*gaps)
		}
		t.gaps[l] = g
	}
	if change(g); len(g.removed)+len(g.inserted) <= l.waiters.Len()+spareGaps {
		return
	}
	delete(t.gaps, l)
	n := uint64(firstNumber)
	for c := l.waiters.head; c != nil; c = c.next {
		n++
		c.extra.number = n
	}
}

// change adds n to one list, or takes it from the other.
func change(to, from []uint64, n uint64) (newTo, newFrom []uint64) {
	if i, found := slices.BinarySearch(from, n); found {
		return to, slices.Delete(from, i, i+1)
	}
	i, _ := slices.BinarySearch(to, n)
	return slices.Insert(to, i, n), from
}

// inRange returns the numbers from first to last.
func inRange(ns []uint64, first, last uint64) []uint64 {
	low, _ := slices.BinarySearch(ns, first)
	high, _ := slices.BinarySearch(ns, last+1)
	return ns[low:high]
}

// OldestWaiter returns the oldest claim that waits for a lock which is not manual, or nil.
func (s *Session) OldestWaiter() *Claim { return s.oldest }

// removeWaiter no longer counts the place c. On its way to the next place, it passes each claim once in the life of s.
func (s *Session) removeWaiter(c *Claim) {
	s.waiting--
	if c != s.oldest {
		return
	}
	for s.oldest = nil; s.waiting > 0 && s.oldest == nil; {
		if c = c.extra.sessionNext; c.Queued() {
			s.oldest = c
		}
	}
}
