package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file decides a new request's head start, and whether the request may wait without causing a
// deadlock. A request with a head start is queued as if it had arrived that much earlier: with 10
// seconds, it passes the waiters that arrived without one in the last 10 seconds.
//
// The two questions belong together, because overtaking can close a cycle even if the requester
// holds nothing. For example, A and C each hold one of a semaphore's 2 permits. B holds the lock x
// and waits for one permit, and A waits for x. All is well, since B will get C's permit. But if a
// request for 2 permits passes B, it waits for A, which waits for B, which is now behind it. Such a
// request is not rejected. It loses its head start, and queues behind B.
//
// The head start is therefore set in two steps:
//
//  1. decideHeadStart, for every request. It takes the head start that the request asks for, or the
//     one that its session inherits (grant/inherit.go) if that is longer. A session that is already
//     waiting gets neither.
//  2. avoidDeadlock, only for a request that has to wait. It may lower the head start again.

// MaxHeadStart is the longest head start that a request may ask for.
const MaxHeadStart = 10 * 366 * day

// arrival is a request with a new key, which is about to be granted, queued or rejected.
type arrival struct {
	*grant.Request
	locks  []grant.LockRequest // in name order
	isSet  bool                // the locks were named as a set or pool
	needed int                 // how many locks a pool needs; otherwise 0

	inherited time.Duration // the head start that the session inherits, or 0
}

// decideHeadStart decides which waiters the request may pass, by setting a.HeadStart. It applies to
// single locks, sets and pools alike, and whether the request waits or not.
func (a *arrival) decideHeadStart(grants *grant.Table, level uint32) {
	switch session := a.Session; {
	case session == nil: // it holds nothing, and so keeps what it asked for
	case session.NumWaiting() > 0:
		a.HeadStart = 0 // an immediate grant to a waiting session could close a cycle
	case level >= legacy.VersionInheritedHeadStarts:
		a.inherited = grants.InheritedHeadStart(session, a.locks)
		a.HeadStart = max(a.HeadStart, a.inherited)
	}
}

// draft returns the waiter that the request would become.
func (a *arrival) draft(grants *grant.Table) *grant.Claim {
	if a.isSet {
		return grants.DraftSet(a.locks, a.needed, a.Request)
	}
	return grants.Draft(a.locks[0], a.Request)
}

// avoidDeadlock prepares a request that has to wait. It lowers a.HeadStart if overtaking would keep
// the request from ever being granted, and the caller must queue the request with that new value.
// It returns the cycle that the request would close even so, or nil if the request may wait.
//
// The search is expensive, so cheaper tests come first. Their order is replicated behaviour.
func (a *arrival) avoidDeadlock(grants *grant.Table, level uint32) *Chain {
	// Sets are not reentrant, so the session would wait for itself. A pool may get other locks.
	own := firstOwnClaim(a.Session, a.locks)
	isPool := a.needed > 0
	if own != nil && a.isSet && !isPool {
		waiter := grants.Draft(grant.LockRequest{Lock: own.Lock()}, a.Request)
		return &Chain{Waits: []Wait{waitFor(waiter, own)}}
	}
	if level < legacy.VersionDeadlockDetection {
		return nil
	}

	// At the end of its queues, the request closes a cycle only if a client waits for its session.
	mayBeAwaited := own != nil || deadlock.Possible(grants, a.Session)
	if !mayBeAwaited && a.HeadStart == 0 {
		return nil
	}

	// From level 6, counters can rule out a cycle. Older levels must search all the same, because a
	// search that gives up drops the head start, and their results must not change.
	draft := a.draft(grants)
	if level >= legacy.VersionInheritedHeadStarts {
		nobodyHoldsAndWaits := !mayBeAwaited && !grants.HoldAndWait()
		if nobodyHoldsAndWaits || deadlock.Independent(grants, draft) {
			return nil
		}
	}

	draft, mayOvertake := a.dropHarmfulHeadStart(grants, draft, level)
	if mayOvertake || !mayBeAwaited {
		return nil
	}
	return chainOf(deadlock.Cycle(grants, draft))
}

// dropHarmfulHeadStart lowers a.HeadStart until the request either overtakes safely or no longer
// uses a head start to overtake. It first drops the head start that the request asked for, and then
// the inherited one.
//
// It returns the draft for the final head start. mayOvertake means that this draft overtakes a
// waiter and is accepted so. Otherwise the caller must still look for a cycle.
func (a *arrival) dropHarmfulHeadStart(
	grants *grant.Table, draft *grant.Claim, level uint32,
) (final *grant.Claim, mayOvertake bool) {
	for a.HeadStart > 0 && overtakes(grants, draft, level) {
		// If the search gives up, only an inherited head start is kept. Without it, the request
		// would wait for its own session.
		keepInDoubt := a.HeadStart == a.inherited
		if amongPlainWaiters(grants, draft) || deadlock.Completes(grants, draft, keepInDoubt) {
			return draft, true
		}

		if a.HeadStart > a.inherited {
			a.HeadStart = a.inherited
		} else {
			a.HeadStart = 0
		}
		draft = a.draft(grants)
	}
	return draft, false
}

// overtakes reports whether the draft passes a waiter. Level 5 assumes so on and below a
// tree.
func overtakes(grants *grant.Table, draft *grant.Claim, level uint32) bool {
	for member := range draft.Members() {
		if level < legacy.VersionInheritedHeadStarts && grants.Related(member.Lock()) {
			return true
		}
	}
	return grants.Overtakes(draft)
}

// amongPlainWaiters reports whether the draft and all the waiters that it could pass have
// nothing but this one lock to wait for or to release, so that their order matters to no other
// client.
func amongPlainWaiters(grants *grant.Table, draft *grant.Claim) bool {
	return draft.Session() == nil && draft.SetSize() == 0 &&
		draft.Lock().Waiters().NumComplex() == 0 && !grants.Related(draft.Lock())
}
