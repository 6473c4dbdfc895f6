package grant

import (
	"math"
	"slices"
	"time"
)

// A session that holds a lock below a tree could not take a second one once the tree is requested:
// it would wait for the tree's waiter, which waits for the session. Nor could the holder of a tree
// take a lock below it for which another client waits. Both are solved by priority inheritance: the
// request gets the head start that ranks it just before the waiters that its session holds up.
// From then on it is a request like any other, so that immediate grants, queues, sets, pools and
// deadlock detection need no exception.
//
// No waiter starves, because inheritance cannot renew itself:
//
//   - A lease below a tree counts only against waiters that were requested after it, so a lease
//     that has passed a waiter does not let its session pass that waiter again.
//   - A lease on a tree counts against all waiters, but not for a request that includes a tree other
//     than one below it. Each further tree is therefore deeper, and depth is bounded.

// InheritedHeadStart returns the head start that a request of s for ws needs to pass the waiters
// that s holds up through a tree above one of ws, or 0. s must not be waiting for any lock.
func (t *Table) InheritedHeadStart(s *Session, ws []LockRequest) time.Duration {
	first := Never // the earliest rank time of the waiters to pass
	pass := func(w *Claim) {
		if w != nil && w.Rank() != (Rank{}) {
			first = min(first, w.Rank().Time)
		}
	}
	for _, w := range ws {
		for tree := range t.treesAbove(w.Name) {
			if slices.ContainsFunc(ws, func(x LockRequest) bool { return x.Tree && !Covers(tree.name, x.Name) }) {
				continue // ws includes a tree that is not below this one; see the second rule above
			}
			// A lease on the tree holds up waiters above, on and below it.
			if h := s.HoldOn(tree); h != nil {
				t.eachFirstHeldUp(h, pass)
				if w.Lock != nil && w.Lock.paused { // its waiters are not in the tree's index
					pass(w.Lock.waiters.head)
				}
			}
			// A lease below the tree holds up the later waiters for the tree.
			for m := Exclusive; m <= Shared && tree.waiters.n > 0; m++ {
				if oldest, ok := t.leasesBelow(s, tree.name)[m].Min(); ok {
					pass(t.firstWaiterAgainst(tree, m, oldest.seq))
				}
			}
		}
	}
	if first == Never {
		return 0
	}
	return t.now.Sub(first) + 1 // ranks one nanosecond before that waiter
}

// eachFirstHeldUp calls f with the first waiter that conflicts with h, a lease on a tree, in each
// of the queues above, on and below the tree. It passes nil if a queue has none.
func (t *Table) eachFirstHeldUp(h *Claim, f func(*Claim)) {
	for above := range t.treesAbove(h.lock.name) {
		f(t.firstWaiterAgainst(above, h.mode, 0))
	}
	f(t.firstWaiterAgainst(h.lock, h.mode, 0))
	firstRanked := rankedWaiter{rank: Rank{Time: math.MinInt64, Seq: 1}} // skips the waiters with the zero Rank
	for m := Exclusive; m <= Shared && modesConflict(h.mode, m); m++ {
		h.lock.subtree().waiting[m].Ascend(firstRanked, func(w rankedWaiter) bool {
			f(w.claim)
			return false
		})
	}
}

// firstWaiterAgainst returns the first waiter for tree that conflicts with the mode m and was
// requested after the sequence number seq, or nil.
func (t *Table) firstWaiterAgainst(tree *Lock, m Mode, seq uint64) *Claim {
	for w := range tree.waitersAgainst(m) {
		t.CountSteps(1)
		if w.seq > seq {
			return w
		}
	}
	return nil
}
