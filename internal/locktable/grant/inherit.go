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

// InheritedHeadStart returns the head start that a request of the session for locks needs to pass
// the waiters that the session holds up through a tree above one of the locks, or 0. The session
// must not be waiting for any lock.
func (t *Table) InheritedHeadStart(session *Session, locks []LockRequest) time.Duration {
	earliest := Never // the earliest rank time of the waiters to pass
	pass := func(waiter *Claim) {
		if waiter != nil && waiter.Rank() != (Rank{}) {
			earliest = min(earliest, waiter.Rank().Time)
		}
	}

	for _, want := range locks {
		for tree := range t.treesAbove(want.Name) {
			if slices.ContainsFunc(locks, func(other LockRequest) bool {
				return other.Tree && !Covers(tree.name, other.Name)
			}) {
				continue // the request includes a tree that is not below this one; see the second rule above
			}

			// A lease on the tree holds up waiters above, on and below it.
			if hold := session.HoldOn(tree); hold != nil {
				t.eachFirstHeldUp(hold, pass)
				if want.Lock != nil && want.Lock.paused { // its waiters are not in the tree's index
					pass(want.Lock.waiters.head)
				}
			}

			// A lease below the tree holds up the later waiters for the tree.
			for mode := Exclusive; mode <= Shared && tree.waiters.n > 0; mode++ {
				if oldest, ok := t.leasesBelow(session, tree.name)[mode].Min(); ok {
					pass(t.firstWaiterAgainst(tree, mode, oldest.seq))
				}
			}
		}
	}

	if earliest == Never {
		return 0
	}
	return t.now.Sub(earliest) + 1 // ranks one nanosecond before that waiter
}

// eachFirstHeldUp calls visit with the first waiter that conflicts with hold, a lease on a tree, in
// each of the queues above, on and below the tree. It passes nil if a queue has none.
func (t *Table) eachFirstHeldUp(hold *Claim, visit func(*Claim)) {
	for above := range t.treesAbove(hold.lock.name) {
		visit(t.firstWaiterAgainst(above, hold.mode, 0))
	}
	visit(t.firstWaiterAgainst(hold.lock, hold.mode, 0))

	firstRanked := rankedWaiter{rank: Rank{Time: math.MinInt64, Seq: 1}} // skips the waiters with the zero Rank
	for mode := Exclusive; mode <= Shared && modesConflict(hold.mode, mode); mode++ {
		hold.lock.subtree().waiting[mode].Ascend(firstRanked, func(entry rankedWaiter) bool {
			visit(entry.claim)
			return false
		})
	}
}

// firstWaiterAgainst returns the first waiter for tree that conflicts with the mode and was
// requested after the sequence number seq, or nil.
func (t *Table) firstWaiterAgainst(tree *Lock, mode Mode, seq uint64) *Claim {
	for waiter := range tree.waitersAgainst(mode) {
		t.CountSteps(1)
		if waiter.seq > seq {
			return waiter
		}
	}
	return nil
}
