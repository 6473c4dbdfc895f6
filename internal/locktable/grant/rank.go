package grant

import (
	"cmp"
	"math"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/ordered"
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

// firstAfter returns the first waiter of l that ranks after rank, or nil.
func (t *Table) firstAfter(l *Lock, rank Rank) (first *Claim) {
	switch head := l.waiters.head; {
	case head == nil || !rank.Before(head.prev.Rank()):
		return nil
	case rank.Before(head.Rank()):
		return head
	}
	if l.rankIndex() == nil {
		t.CountSteps(l.waiters.Len())
		l.ensureExtra().ranks = indexRanks(l)
	}
	t.CountSteps(1)
	l.rankIndex().Ascend(rankedWaiter{rank: rank}, func(w rankedWaiter) bool {
		first = w.claim
		return w.rank == rank // go on past an equal rank; the tail ranks later, so there is a next entry
	})
	return first
}

// rankIndex returns the first waiter of each rank in the queue of l. Most queues only grow at their
// ends, so it is nil until a request belongs in the middle, and again once the queue is empty.
func (l *Lock) rankIndex() *ordered.Set[rankedWaiter] {
	if l.extra == nil {
		return nil
	}
	return l.extra.ranks
}

func indexRanks(l *Lock) *ordered.Set[rankedWaiter] {
	index := newWaiterIndex()
	for c := l.waiters.head; c != nil; c = c.next {
		if c.firstOfRank() {
			index.Load(rankEntry(c))
		}
	}
	return index
}

// rankEntry returns the entry of c in a rank index, which is keyed by rank alone.
func rankEntry(c *Claim) rankedWaiter { return rankedWaiter{rank: c.Rank(), claim: c} }

func (c *Claim) firstOfRank() bool { return c == c.lock.waiters.head || c.prev.Rank() != c.Rank() }

// indexRank must be called after c has joined its queue.
func (c *Claim) indexRank() {
	if index := c.lock.rankIndex(); index != nil && c.firstOfRank() {
		index.Set(rankEntry(c))
	}
}

// unindexRank must be called before c leaves its queue.
func (c *Claim) unindexRank() {
	switch index := c.lock.rankIndex(); {
	case index == nil || !c.firstOfRank():
	case c.lock.waiters.n == 1:
		c.lock.extra.ranks = nil
	case c.next != nil && c.next.Rank() == c.Rank():
		index.Set(rankEntry(c.next))
	default:
		index.Delete(rankEntry(c))
	}
}
