package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// lockState is the simulated state of an included lock. The real lock never changes.
//
// The simulated queue is the real one from head on, with the draft inserted before draft.Next().
//
// The simulated holders are only those that could keep the lock for good: the leases, real or
// granted by the reduction, whose processes still wait. All other leases count as released. For
// example, if 5 clients hold one permit of a semaphore each, and 2 of them wait for other locks,
// holders and taken are both 2.
type lockState struct {
	lock    *grant.Lock
	head    *grant.Claim // the first real waiter that has not left the simulated queue
	draft   *grant.Claim // the requester's new claim on this lock, until it leaves that queue
	holders int          // the number of simulated holders
	taken   uint64       // their permits
	mode    grant.Mode   // their mode, if there are any
	wanted  int          // the waiters of included processes that have yet to be granted
	pending bool         // it is in reduction.pending
	related bool         // it is a tree, or covered by one

	// walks is the progress of the cycle search, separately for exclusive and shared waiters.
	walks [2]queueWalk
}

// first returns the first waiter in the simulated queue, or nil.
func (l *lockState) first() *grant.Claim {
	if l.draft != nil && l.head == l.draft.Next() {
		return l.draft
	}
	return l.head
}

// dequeue removes the waiter, which must be the first, from the simulated queue.
func (l *lockState) dequeue(waiter *grant.Claim) {
	if waiter == l.draft {
		l.draft = nil
	} else {
		l.head = waiter.Next()
	}
}

// compatible reports whether the claim fits beside the simulated holders. A rate limit always fits,
// because its permits return over time.
func (l *lockState) compatible(claim *grant.Claim) bool {
	switch {
	case l.holders == 0 || l.lock.Per() > 0:
		return true
	case l.lock.Size() > 0:
		return l.taken+uint64(claim.Take()) <= uint64(l.lock.Size())
	}
	return claim.Mode() == grant.Shared && l.mode == grant.Shared
}

// skipPlain grants the waiters in one step, up to the draft if it is in this queue. It applies if
// the queue has no complex claim. Each waiter then needs one permit, or a read-write lock in either
// mode, and returns it at once. So if a permit is free, or the read-write lock has no simulated
// holder, all of them pass, one after the other.
func (l *lockState) skipPlain() {
	if l.related || l.lock.Waiters().NumComplex() > 0 {
		return
	}
	hasRoomForOne := l.holders == 0 || l.lock.Per() > 0 || l.taken < uint64(l.lock.Size())
	if !hasRoomForOne {
		return
	}

	l.head = nil
	if l.draft != nil {
		l.head = l.draft.Next() // the draft is first now
	}
}
