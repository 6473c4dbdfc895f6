package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// lockState is the simulated state of an included lock.
type lockState struct {
	lock    *grant.Lock
	head    *grant.Claim // the first waiter that has not been granted
	draft   *grant.Claim // the requester's new claim
	holders int
	taken   uint64     // permits of the remaining holders
	mode    grant.Mode // mode of the remaining holders
	wanted  int        // waiters that belong to included processes
	pending bool
	related bool // it is a tree, or covered by one

	// searched is the progress of the cycle search, separately for exclusive and shared waiters.
	searched [2]search
}

// first returns the first waiter that has not been granted.
func (l *lockState) first() *grant.Claim {
	if l.draft != nil && l.head == l.draft.Next() {
		return l.draft
	}
	return l.head
}

func (l *lockState) dequeue(waiter *grant.Claim) {
	if waiter == l.draft {
		l.draft = nil
	} else {
		l.head = waiter.Next()
	}
}

// compatible reports whether the claim fits beside the remaining holders. A rate limit always fits,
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

// skipPlain grants all waiters ahead of the draft in one step, if the queue has no complex claim.
// Each such waiter needs one permit, or the whole of a read-write lock, and returns it at once. So
// if one of them fits, all of them pass, one after the other.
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
