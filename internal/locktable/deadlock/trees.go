package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// A claim that blocks a waiter through a subtree lock does so until its process ends: a lease
// obviously, and an earlier waiter because it will be granted first. Only a pool stops blocking
// when it is granted, because it is assumed to keep none of its locks.

// related reports whether the lock is a tree or is covered by one, including the trees of the
// draft.
func (r *reduction) related(lock *grant.Lock) bool {
	for member := range r.draft.Members() {
		if member.Lock().IsTree() && grant.Covers(member.Lock().Name(), lock.Name()) {
			return true
		}
	}
	return r.table.Related(lock)
}

// addTreeBlockers stores the claims on related locks that may block the waiter in r.blockers, and
// adds their processes to those that the reduction must include. It does so only once per waiter.
func (r *reduction) addTreeBlockers(waiter *grant.Claim) {
	if _, known := r.blockers[waiter]; known {
		return
	}

	var blockers []*grant.Claim
	for blocker := range r.table.BlockingClaims(waiter) {
		r.visits++
		if r.gaveUp() {
			break
		}
		if blocker.Waiting() || r.waitingProcessOf(blocker) != nil {
			blockers = append(blockers, blocker)
			r.toInclude = append(r.toInclude, r.processOf(blocker))
		}
	}
	for member := range r.draft.Members() {
		if r.table.Blocks(member, waiter) {
			blockers = append(blockers, member)
		}
	}

	if r.blockers == nil {
		r.blockers = make(map[*grant.Claim][]*grant.Claim)
	}
	r.blockers[waiter] = blockers
}

// stillBlocks reports whether blocker, a claim in r.blockers, has yet to get out of the way.
func (r *reduction) stillBlocks(blocker *grant.Claim) bool {
	proc := r.processOf(blocker)
	return !proc.ended && (blocker.Needed() == 0 || !proc.granted[blocker])
}

// unblocked reports whether no related lock blocks waiter. If one does, the waiter's queue is
// examined again when the blocking process advances.
func (r *reduction) unblocked(state *lockState, waiter *grant.Claim) bool {
	if !state.related {
		return true
	}

	r.addTreeBlockers(waiter)
	blockers := r.blockers[waiter]
	for len(blockers) > 0 && !r.stillBlocks(blockers[0]) {
		blockers = blockers[1:]
	}
	r.blockers[waiter] = blockers
	if len(blockers) > 0 {
		proc := r.processOf(blockers[0])
		proc.blocks = append(proc.blocks, state)
	}
	return len(blockers) == 0
}

// forEachTreeBlocker calls yield for each claim on a related lock that blocks the waiter after the
// reduction, until yield returns false.
func (r *reduction) forEachTreeBlocker(waiter *grant.Claim, yield func(blocker *grant.Claim) bool) {
	if !r.locks[waiter.Lock()].related {
		return
	}

	r.addTreeBlockers(waiter)
	blockers := r.blockers[waiter]
	r.reduceFully()
	for _, blocker := range blockers {
		if !r.gaveUp() && r.stillBlocks(blocker) && !yield(blocker) {
			return
		}
	}
}
