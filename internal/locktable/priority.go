package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// MaxHeadStart is the longest head start that a request may ask for.
const MaxHeadStart = 10 * 366 * day

// arrival is a request with a new key, which is about to be granted, queued or rejected.
type arrival struct {
	*grant.Request
	locks  []grant.LockRequest // in name order
	isSet  bool                // the locks were named as a set or pool
	needed int                 // how many locks a pool needs; otherwise 0

	inherited time.Duration // the part of the head start that the request did not ask for
}

// decideHeadStart decides which waiters the request may pass, by setting its head start. This is
// the only exception to the order of arrival, for every kind of request and whether it waits or
// not.
func (a *arrival) decideHeadStart(grants *grant.Table, level uint32) {
	switch session := a.Session; {
	case session == nil:
	case session.NumWaiting() > 0:
		a.HeadStart = 0 // an immediate grant to a waiting session could close a cycle
	case level >= command.VersionInheritedHeadStarts:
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

// checkDeadlock returns the cycle that queueing the request would close, or nil.
//
// Overtaking can close a cycle even if the requester holds nothing: by waiting for several permits
// at the head of a queue, it can block a waiter that one of the holders needs. Such a request loses
// the head start that it asked for, then the one that it inherited, and is handled like any other.
func (a *arrival) checkDeadlock(grants *grant.Table, level uint32) *Chain {
	own := firstOwnClaim(a.Session, a.locks)
	// Sets are not reentrant, so the session would wait for itself.
	if own != nil && a.isSet && a.needed == 0 { // a pool may have enough other locks
		return &Chain{Waits: []Wait{waitFor(grants.Draft(grant.LockRequest{Lock: own.Lock()}, a.Request), own)}}
	}

	// Without a head start, a cycle needs a client that waits for this session.
	mayBeAwaited := own != nil || deadlock.Possible(grants, a.Session)
	if level < command.VersionDeadlockDetection || (!mayBeAwaited && a.HeadStart == 0) {
		return nil
	}

	draft := a.draft(grants)
	// Older levels must search nevertheless, because a search that gives up drops the head start.
	if level >= command.VersionInheritedHeadStarts &&
		((!mayBeAwaited && !grants.HoldAndWait()) || deadlock.Independent(grants, draft)) {
		return nil
	}

	for ; a.HeadStart > 0 && overtakes(grants, draft, level); draft = a.draft(grants) {
		// Without its inherited head start the request would wait for its own session, so it keeps
		// that head start when in doubt.
		if amongPlainWaiters(grants, draft) || deadlock.Completes(grants, draft, a.HeadStart == a.inherited) {
			return nil
		}
		if a.HeadStart > a.inherited {
			a.HeadStart = a.inherited
		} else {
			a.HeadStart = 0
		}
	}

	if !mayBeAwaited {
		return nil
	}
	return chainOf(deadlock.Cycle(grants, draft))
}

// overtakes reports whether the draft passes a waiter. Level 5 assumes so on and below a
// tree.
func overtakes(grants *grant.Table, draft *grant.Claim, level uint32) bool {
	for member := range draft.Members() {
		if level < command.VersionInheritedHeadStarts && grants.Related(member.Lock()) {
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
