package grant

import (
	"cmp"
	"math"
	"time"
)

// Every queue is sorted by rank, and waiters of equal rank stay in insertion order. A rank never
// changes, so a head start is a priority that ages without timers or re-sorting. A set has the same
// rank in all its queues, so two sets are in the same order everywhere.

// Rank orders waiters: by arrival time minus head start, then by sequence number. The zero Rank
// precedes all others. It belongs to waiters that were queued before EnableRanks.
type Rank struct {
	Time Time
	Seq  uint64
}

func (a Rank) compare(b Rank) int {
	if a.Seq == 0 || b.Seq == 0 {
		return cmp.Compare(a.Seq, b.Seq)
	}
	if a.Time != b.Time {
		return cmp.Compare(a.Time, b.Time)
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// Before reports whether a is served before b.
func (a Rank) Before(b Rank) bool { return a.compare(b) < 0 }

// Rank returns the rank of the waiter c.
func (c *Claim) Rank() Rank { return c.extra.rank }

// EnableRanks assigns ranks to future waiters.
func (t *Table) EnableRanks() { t.ranked = true }

// arrivalRank returns the rank that a request with this head start would get now.
func (t *Table) arrivalRank(headStart time.Duration) Rank {
	return Rank{t.now.Add(-headStart), math.MaxUint64}
}

// firstAfter returns the first waiter of l that ranks after rank, or nil. It searches from both
// ends and from the previous insertion, which is adjacent if many requests have the same head
// start.
func (t *Table) firstAfter(l *Lock, rank Rank) *Claim {
	front := l.waiters.head
	if front == nil || !rank.Before(front.prev.Rank()) {
		return nil
	}
	if g := t.gaps[l]; g != nil && g.latest != nil && g.latest.Rank().Before(rank) {
		front = g.latest
	}
	for back := l.waiters.head.prev; !rank.Before(front.Rank()); front, back = front.next, back.prev {
		if !rank.Before(back.Rank()) {
			return back.next
		}
	}
	return front
}
