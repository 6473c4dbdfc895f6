package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// This file tells the cycle search which claims block a stuck waiter on its own lock: the holders
// that it conflicts with, and the waiters ahead of it that it cannot be granted with.
//
// Walking the queue again for each waiter would take quadratic time. But the cycle search needs to
// hear of each claim only once, so a lock's waiters of the same mode share one walk, which resumes
// where it stopped. For example, H holds a lock, and the exclusive waiters W1 to W4 are stuck
// behind it:
//
//	asked about  reported    why
//	W3           H, W1, W2   the walk begins, and stops at W3
//	W2           nothing     the walk has passed W2, so its blockers have been reported
//	W4           W3          the walk resumes
//
// On a semaphore, the walk may have to start again. If a stuck holder has 2 of 3 permits, it does
// not block a waiter for 1 permit, and is not reported. It does block a waiter for 2. So a waiter
// that does not fit restarts the walk, if that walk has served a smaller request.
//
// The walk follows the real queue from its start, so it also meets the waiters that the reduction
// has granted. The head of the simulated queue, lockState.first, divides it in two:
//
//	real queue   W1  W2 | W3  P  W4
//	                      ^ the head
//
//   - W1 and W2 have been granted. Such a waiter blocks like a holder if its process is stuck on
//     another lock. One that has no process has ended (endsWithoutProcess, skipPlain).
//   - The waiters from W3 on are stuck, because W3 is. The exceptions have been granted out of
//     turn: a pool, such as P, that has got other locks, or a waiter that was granted together
//     with an earlier one of its session. Both have a process, which records the grant.
//
// The reduction continues during the search, whenever that meets a process that is not included
// yet. This never frees a process that was included and stuck, because all that such a process
// depends on has been included and reduced already. It only decides the fate of the newcomers. So
// on a lock with a stuck waiter, neither the head nor the simulated holders change any more: the
// waiter stays stuck, and a claim that has been reported still blocks it.
//
// Each r.visits++ here is replicated behaviour, as in reduce.go: it decides where the search
// reaches MaxVisits. So a change to what a walk skips or repeats needs a new cluster version.

// queueWalk is how far the cycle search has walked the holders and the queue of one lock.
type queueWalk struct {
	begun       bool
	take        uint32                // the fewest permits that a waiter served by this walk needs
	next        *grant.Claim          // where the walk resumes in the real queue, or at the draft
	reachedHead bool                  // the walk has met the head of the simulated queue
	passed      map[*grant.Claim]bool // the waiters before next, blockers or not
}

// forEachBlocker calls yield for each claim that blocks waiter on its own lock, holders
// first, until yield returns false. It skips the claims that its walk has already passed. A
// restarted walk, or the other mode's walk, may report a claim again. waiter must be stuck: its
// process is included, and reduceFully has not granted it.
func (r *reduction) forEachBlocker(waiter *grant.Claim, yield func(blocker *grant.Claim) bool) {
	state := r.locks[waiter.Lock()]
	walk := state.walkFor(waiter)

	mayHaveMissedBlockers := waiter.Take() > walk.take && !state.compatible(waiter)
	if !walk.begun || mayHaveMissedBlockers {
		*walk = queueWalk{
			begun:  true,
			take:   waiter.Take(),
			next:   r.withDraft(state, state.lock.Waiters().First()),
			passed: make(map[*grant.Claim]bool),
		}
		if !r.forEachBlockingHolder(state, waiter, yield) {
			return
		}
	}
	walk.take = min(walk.take, waiter.Take())

	r.forEachBlockingWaiter(state, walk, waiter, yield)
}

// walkFor returns the walk that waiter continues. The waiters of one mode share a walk, because
// they conflict with the same claims. On a semaphore, all waiters do.
func (l *lockState) walkFor(waiter *grant.Claim) *queueWalk {
	if l.lock.Size() > 0 {
		return &l.walks[grant.Exclusive]
	}
	return &l.walks[waiter.Mode()]
}

// forEachBlockingHolder calls yield for each lease that blocks waiter, and whose process still
// waits. It returns false as soon as yield does.
func (r *reduction) forEachBlockingHolder(
	state *lockState, waiter *grant.Claim, yield func(blocker *grant.Claim) bool,
) bool {
	for hold := state.lock.Holders().First(); hold != nil && !state.compatible(waiter); hold = hold.Next() {
		r.visits++
		if r.waitingProcessOf(hold) != nil && conflicts(hold, waiter) && !yield(hold) {
			return false
		}
	}
	return true
}

// forEachBlockingWaiter advances walk through the queue up to waiter. It calls yield for each
// claim on the way that blocks waiter, until yield returns false. If waiter is a member of a draft
// set, the walk may run to the end of the queue without meeting it; see withDraft.
func (r *reduction) forEachBlockingWaiter(
	state *lockState, walk *queueWalk, waiter *grant.Claim, yield func(blocker *grant.Claim) bool,
) {
	if walk.passed[waiter] {
		return // an earlier call has covered the queue up to waiter
	}

	for walk.next != nil && walk.next != waiter {
		earlier := walk.next
		r.visits++
		if earlier.Needed() > 0 {
			r.decidePool(earlier)
		}

		walk.reachedHead = walk.reachedHead || earlier == state.first()
		walk.passed[earlier] = true
		if r.blocksInQueue(state, earlier, waiter, walk.reachedHead) && !yield(earlier) {
			return
		}
		walk.next = r.behind(state, earlier)
	}
}

// decidePool finds out whether a pool can get enough of its other locks, and then blocks nobody on
// this one. The reduction may not have looked at those locks yet.
//
// It cannot move the head of the queue that is being walked. If the pool were the head, the
// reduction would have decided it already. Further back, a granted pool stays in the simulated
// queue, and only its process records the grant.
func (r *reduction) decidePool(member *grant.Claim) {
	r.include(r.processOf(member))
	r.reduceFully()
}

// blocksInQueue reports whether earlier, which is ahead of the waiter in the lock's queue, blocks
// the waiter. isQueued says whether earlier is still in the simulated queue.
func (r *reduction) blocksInQueue(state *lockState, earlier, waiter *grant.Claim, isQueued bool) bool {
	if proc := r.existingProcess(earlier); proc != nil && proc.granted[earlier] {
		// The reduction has granted it, so it blocks like a holder. A pool keeps none of its locks.
		stillHolds := !proc.ended && earlier.Needed() == 0
		return stillHolds && conflicts(earlier, waiter) && !state.compatible(waiter)
	}
	if !isQueued {
		return false // it was granted without a process, and has ended
	}

	// A compatible waiter would be granted together with this one. But a set, or a waiter on or
	// below a tree, may be held up by another lock, and nobody passes it meanwhile.
	return conflicts(earlier, waiter) || earlier.SetSize() > 0 || state.related
}

// conflicts reports whether two claims on the same lock can exclude each other.
func conflicts(a, b *grant.Claim) bool {
	return a.Lock().Size() > 0 || a.Mode() == grant.Exclusive || b.Mode() == grant.Exclusive
}

// behind returns the next waiter in the queue of a lock, counting the draft as queued.
func (r *reduction) behind(state *lockState, waiter *grant.Claim) *grant.Claim {
	if waiter == r.draft {
		return waiter.Next()
	}
	return r.withDraft(state, waiter.Next())
}

// withDraft returns the draft if it goes directly before next in the lock's queue, and otherwise
// next, which is nil at the end of the queue. It cannot use lockState.draft, which is cleared when
// the draft is granted: the walk must meet granted waiters too.
//
// If the draft is a set, r.draft is only its first member, and the walk never meets the others.
// That is correct because Cycle allows no head start to overtake, so each member is last in its
// queue. It is ahead of nobody, and the walk for it covers the whole queue, as it should. Only a
// draft for a single lock can be further ahead, directly behind another waiter of its session.
func (r *reduction) withDraft(state *lockState, next *grant.Claim) *grant.Claim {
	if r.draft.Lock() == state.lock && r.draft.Next() == next {
		return r.draft
	}
	return next
}
