package grant

import "slices"

// Each waiter has a number, so that its position can be computed without walking the queue. Numbers
// ascend from head to tail. Removals and insertions in the middle are recorded as gaps, and the
// position is the distance from the head's number, corrected by the gaps.

// gaps lists, in ascending order, the numbers at which waiters were removed or inserted.
type gaps struct{ removed, inserted []uint64 }

// firstNumber is the number of a waiter in an empty queue. It leaves room for insertions at the
// head.
const firstNumber = 1 << 32

// A queue is renumbered when it has spareGaps more than one gap per waitersPerGap waiters, so that
// renumbering costs a constant per gap.
const (
	spareGaps     = 32
	waitersPerGap = 8
)

// Position returns the position of the waiter c, starting at 1 and capped at limit. It walks only
// over waiters that share the number of c, and over at most limit of them.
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

// assignNumber numbers a newly queued waiter. One in the middle shares the number of its
// predecessor.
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
		t.shift(c.lock, func(g *gaps) { g.inserted, g.removed = addGap(g.inserted, g.removed, x.number) })
	}
}

// retireNumber records that c has left its queue.
func (t *Table) retireNumber(c *Claim) {
	l, n := c.lock, c.extra.number
	q := &l.waiters
	if q.head == nil {
		delete(t.gaps, l)
		return
	}
	first, last := q.head.extra.number, q.head.prev.extra.number
	if first <= n && n <= last {
		t.shift(l, func(g *gaps) { g.removed, g.inserted = addGap(g.removed, g.inserted, n) })
	}
	if g := t.gaps[l]; g != nil {
		g.removed, g.inserted = inRange(g.removed, first, last), inRange(g.inserted, first, last)
		if len(g.removed)+len(g.inserted) == 0 {
			delete(t.gaps, l)
		}
	}
}

// shift updates the gaps of l, and renumbers the queue if there are too many.
func (t *Table) shift(l *Lock, change func(g *gaps)) {
	g := t.gaps[l]
	if g == nil {
		g = new(gaps)
		if t.gaps == nil {
			t.gaps = make(map[*Lock]*gaps)
		}
		t.gaps[l] = g
	}
	change(g)
	if len(g.removed)+len(g.inserted) <= l.waiters.Len()/waitersPerGap+spareGaps {
		return
	}
	delete(t.gaps, l)
	n := uint64(firstNumber)
	for c := l.waiters.head; c != nil; c = c.next {
		n++
		c.extra.number = n
	}
}

// addGap adds n to one list of gaps. An insertion and a removal at the same number cancel out, so if
// the opposite list has n, it deletes n there instead.
func addGap(list, opposite []uint64, n uint64) (newList, newOpposite []uint64) {
	if i, found := slices.BinarySearch(opposite, n); found {
		return list, slices.Delete(opposite, i, i+1)
	}
	i, _ := slices.BinarySearch(list, n)
	return slices.Insert(list, i, n), opposite
}

// inRange returns the elements of ns in [first, last].
func inRange(ns []uint64, first, last uint64) []uint64 {
	low, _ := slices.BinarySearch(ns, first)
	high, _ := slices.BinarySearch(ns, last+1)
	return ns[low:high]
}
