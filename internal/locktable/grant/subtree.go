package grant

import (
	"iter"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/ordered"
)

// subtree indexes the delays, leases and waiters below a tree, so that no operation on an existing
// tree has to scan the locks that it covers. It is derived state and not part of a snapshot.
type subtree struct {
	delayed *ordered.Map[string, *Lock]
	held    [2]*ordered.Map[string, *Lock] // by the mode of the holders
	leases  [2]int                         // by mode
	waiting [2]*ordered.Set[rankedWaiter]  // by mode; see Table.holdsBackTrees
	// writers are the exclusive waiters for the tree itself, so that a shared claim need not walk
	// past the shared ones.
	writers *ordered.Set[rankedWaiter]
}

// rankedWaiter is a waiter with a copy of its sort key.
type rankedWaiter struct {
	rank  Rank
	seq   uint64
	name  string
	claim *Claim
}

func rankedWaiterOf(c *Claim) rankedWaiter { return rankedWaiter{c.Rank(), c.seq, c.lock.name, c} }

func newWaiterIndex() *ordered.Set[rankedWaiter] {
	return ordered.NewSet(func(a, b rankedWaiter) bool {
		if order := a.rank.compare(b.rank); order != 0 {
			return order < 0
		}
		return a.seq < b.seq || (a.seq == b.seq && a.name < b.name)
	})
}

// locksBelow yields the locks that a tree with this name covers, in name order.
func (t *Table) locksBelow(tree string) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		t.locks.Ascend(tree, func(name string, l *Lock) bool {
			t.CountSteps(1)
			return name == tree || (Covers(tree, name) && yield(l))
		})
	}
}

// holdsBackTrees reports whether the waiters for l block later waiters for the trees above it. The
// waiters for a paused lock do not: the tree, and everything behind it, would wait for an operator.
func (t *Table) holdsBackTrees(l *Lock) bool { return !l.paused || t.version5 }

// indexBelow builds the index for a tree with this name.
func (t *Table) indexBelow(tree string) *subtree {
	s := &subtree{delayed: newLockIndex(), writers: newWaiterIndex()}
	for m := range s.held {
		s.held[m], s.waiting[m] = newLockIndex(), newWaiterIndex()
	}
	for l := range t.locksBelow(tree) {
		if l.activeDelay() != nil {
			s.delayed.Load(l.name, l)
		}
		if h := l.holders.head; h != nil {
			s.held[h.mode].Load(l.name, l)
			s.leases[h.mode] += l.holders.Len()
		}
		for c := l.waiters.head; c != nil && t.holdsBackTrees(l); c = c.next {
			s.waiting[c.mode].Load(rankedWaiterOf(c))
		}
	}
	if l := t.Lock(tree); l != nil {
		for c := l.waiters.head; c != nil; c = c.next {
			if c.mode == Exclusive {
				s.writers.Load(rankedWaiterOf(c))
			}
		}
	}
	return s
}

// indexWaiter adds the waiter c to the indexes of its tree and of the trees above it.
func (t *Table) indexWaiter(c *Claim) {
	if s := c.lock.subtree(); s != nil && c.mode == Exclusive {
		s.writers.Set(rankedWaiterOf(c))
	}
	if t.holdsBackTrees(c.lock) {
		for index := range t.indexesAbove(c.lock) {
			index.waiting[c.mode].Set(rankedWaiterOf(c))
		}
	}
}

// unindexWaiter is the inverse of indexWaiter.
func (t *Table) unindexWaiter(c *Claim) {
	if s := c.lock.subtree(); s != nil {
		s.writers.Delete(rankedWaiterOf(c))
	}
	for index := range t.indexesAbove(c.lock) {
		index.waiting[c.mode].Delete(rankedWaiterOf(c))
	}
}

// waitersAgainst yields the waiters for the tree l that conflict with the mode m, in queue order.
func (l *Lock) waitersAgainst(m Mode) iter.Seq[*Claim] {
	return func(yield func(*Claim) bool) {
		if m == Shared {
			l.subtree().writers.Scan(func(w rankedWaiter) bool { return yield(w.claim) })
			return
		}
		for c := l.waiters.head; c != nil && yield(c); {
			c = c.next
		}
	}
}

// MaxLocksBelow and MaxWaitersBelow limit what the new trees of one request may cover, and so the
// time that it takes to index them.
const (
	MaxLocksBelow   = 1 << 15
	MaxWaitersBelow = 1 << 16
)

// coverage is the size of what new trees cover.
type coverage struct{ locks, waiters int }

func (c *coverage) add(l *Lock) {
	c.locks++
	c.waiters += l.waiters.Len()
}

func (c *coverage) exceedsLimits() bool {
	return c.locks > MaxLocksBelow || c.waiters > MaxWaitersBelow
}

// unindexed reports whether w would create a tree, and IndexTrees has not prepared it yet.
func (w *LockRequest) unindexed() bool { return w.Tree && w.Lock == nil && w.below == nil }

// IndexTrees prepares the requests among ws that would create a tree. It must be called before they
// are granted, queued or drafted, and the table must not change in between. It returns false if
// together they exceed MaxLocksBelow or MaxWaitersBelow.
func (t *Table) IndexTrees(ws []LockRequest) bool {
	var size coverage
	for i := range ws {
		w := &ws[i]
		if !w.unindexed() {
			continue
		}
		for l := range t.locksBelow(w.Name) {
			size.add(l)
			if size.exceedsLimits() {
				return false
			}
		}
		w.below = t.indexBelow(w.Name)
	}
	return true
}

// addTree makes l a tree with the given index.
func (t *Table) addTree(l *Lock, below *subtree) {
	if below == nil {
		panic("grant: the tree has no index")
	}
	l.ensureExtra().below = below
	t.trees[l.name] = l
}

// indexesAbove yields the indexes that include l.
func (t *Table) indexesAbove(l *Lock) iter.Seq[*subtree] {
	return func(yield func(*subtree) bool) {
		if len(t.trees) == 0 || l.isTask {
			return
		}
		for tree := range t.treesAbove(l.name) {
			if !yield(tree.subtree()) {
				return
			}
		}
	}
}

// same reports whether two indexes have the same content.
func (s *subtree) same(o *subtree) bool {
	same := slices.Equal(s.delayed.Values(), o.delayed.Values()) && s.leases == o.leases && slices.Equal(s.writers.Items(), o.writers.Items())
	for m := range s.held {
		same = same && slices.Equal(s.held[m].Values(), o.held[m].Values()) && slices.Equal(s.waiting[m].Items(), o.waiting[m].Items())
	}
	return same
}
