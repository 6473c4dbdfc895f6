package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// This file tells the cycle search which claims block a stuck waiter on its own lock: the holders
// that it conflicts with, and the waiters ahead of it that it cannot be granted with.
//
// Walking the queue anew for each waiter would take quadratic time. But the cycle search needs to
// hear of each claim only once, so the waiters of a lock share one walk, which resumes where it
// stopped. For example, H holds a lock, and the exclusive waiters W1 to W4 are stuck behind it:
//
//	asked about  reported    why
//	W3           H, W1, W2   the walk begins, and stops at W3
//	W2           nothing     the walk has passed W2, so its blockers have been reported
//	W4           W3          the walk resumes
//
// On a semaphore, the walk may have to start again. If a stuck holder has 2 of 3 permits, it does
// not block a waiter for 1 permit, and is not reported. It does block a waiter for 2. So a waiter
// that does not fit restarts the walk, if that walk has served a smaller request.

// search is how far the cycle search has walked the holders and the queue of one lock.
type search struct {
	begun       bool
	take        uint32                // the fewest permits that a waiter served by this walk needs
	next        *grant.Claim          // where the walk resumes in the real queue, or at the draft
	reachedHead bool                  // the walk has passed the waiters that the reduction dequeued
	seen        map[*grant.Claim]bool // the waiters that the walk has passed
}

// forEachBlocker calls yield for each claim that blocks waiter on its own lock, holders
// first, until yield returns false. It skips claims that an earlier call for the same lock has
// reported.
func (r *reduction) forEachBlocker(waiter *grant.Claim, yield func(blocker *grant.Claim) bool) {
	state := r.locks[waiter.Lock()]
	progress := state.searchFor(waiter)

	mayHaveMissedBlockers := waiter.Take() > progress.take && !state.compatible(waiter)
	if !progress.begun || mayHaveMissedBlockers {
		*progress = search{
			begun: true,
			take:  waiter.Take(),
			next:  r.withDraft(state, state.lock.Waiters().First()),
			seen:  make(map[*grant.Claim]bool),
		}
		if !r.forEachBlockingHolder(state, waiter, yield) {
			return
		}
	}
	progress.take = min(progress.take, waiter.Take())

	r.forEachBlockingWaiter(state, progress, waiter, yield)
}

// searchFor returns the search that waiter continues. The waiters of one mode share a search,
// because they conflict with the same claims. On a semaphore, all waiters do.
func (l *lockState) searchFor(waiter *grant.Claim) *search {
	if l.lock.Size() > 0 {
		return &l.searched[grant.Exclusive]
	}
	return &l.searched[waiter.Mode()]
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

// forEachBlockingWaiter advances progress through the queue up to waiter. It calls yield for each
// claim on the way that blocks waiter, until yield returns false.
func (r *reduction) forEachBlockingWaiter(
	state *lockState, progress *search, waiter *grant.Claim, yield func(blocker *grant.Claim) bool,
) {
	if progress.seen[waiter] {
		return // an earlier search has covered the queue up to waiter
	}

	for progress.next != nil && progress.next != waiter {
		earlier := progress.next
		r.visits++
		if earlier.Needed() > 0 {
			r.decidePool(earlier)
		}

		progress.reachedHead = progress.reachedHead || earlier == state.first()
		progress.seen[earlier] = true
		if r.blocksInQueue(state, earlier, waiter, progress.reachedHead) && !yield(earlier) {
			return
		}
		progress.next = r.behind(state, earlier)
	}
}

// decidePool finds out whether a pool can get enough of its other locks, and then blocks nobody on
// this one. The reduction may not have looked at those locks yet.
func (r *reduction) decidePool(member *grant.Claim) {
	r.include(r.processOf(member))
	r.reduceFully()
}

// blocksInQueue reports whether earlier, which is ahead of the waiter in the lock's queue, blocks
// the waiter. isQueued says whether the reduction has left earlier in the queue.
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
// next, which is nil at the end of the queue.
func (r *reduction) withDraft(state *lockState, next *grant.Claim) *grant.Claim {
	if r.draft.Lock() == state.lock && r.draft.Next() == next {
		return r.draft
	}
	return next
}
