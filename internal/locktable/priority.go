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
	set    bool                // the locks were named as a set or pool
	needed int                 // how many locks a pool needs; otherwise 0

	inherited time.Duration // the part of the head start that the request did not ask for
}

// rank decides which waiters the request may pass, by setting its head start. This is the only
// exception to the order of arrival, for every kind of request and whether it waits or not.
func (x *arrival) rank(g *grant.Table, level uint32) {
	switch s := x.Session; {
	case s == nil:
	case s.NumWaiting() > 0:
		x.HeadStart = 0 // an immediate grant to a waiting session could close a cycle
	case level >= command.VersionInheritedHeadStarts:
		x.inherited = g.InheritedHeadStart(s, x.locks)
		x.HeadStart = max(x.HeadStart, x.inherited)
	}
}

// draft returns the waiter that the request would become.
func (x *arrival) draft(g *grant.Table) *grant.Claim {
	if x.set {
		return g.DraftSet(x.locks, x.needed, x.Request)
	}
	return g.Draft(x.locks[0], x.Request)
}

// cycle returns the cycle that queueing the request would close, or nil.
//
// Overtaking can close a cycle even if the requester holds nothing: by waiting for several permits
// at the head of a queue, it can block a waiter that one of the holders needs. Such a request loses
// the head start that it asked for, then the one that it inherited, and is handled like any other.
func (x *arrival) cycle(g *grant.Table, level uint32) *Chain {
	own := firstOwnClaim(x.Session, x.locks)
	if own != nil && x.set && x.needed == 0 { // a pool may have enough other locks
		return &Chain{Waits: []Wait{waitFor(g.Draft(grant.LockRequest{Lock: own.Lock()}, x.Request), own)}}
	}
	awaited := own != nil || deadlock.Possible(g, x.Session)
	if level < command.VersionDeadlockDetection || (!awaited && x.HeadStart == 0) {
		return nil
	}
	c := x.draft(g)
	// Older levels must search nevertheless, because a search that gives up drops the head start.
	if level >= command.VersionInheritedHeadStarts && ((!awaited && !g.HoldAndWait()) || deadlock.Independent(g, c)) {
		return nil
	}
	for ; x.HeadStart > 0 && overtakes(g, c, level); c = x.draft(g) {
		// Without its inherited head start the request would wait for its own session, so it keeps
		// that head start when in doubt.
		if amongPlainWaiters(g, c) || deadlock.Completes(g, c, x.HeadStart == x.inherited) {
			return nil
		}
		if x.HeadStart > x.inherited {
			x.HeadStart = x.inherited
		} else {
			x.HeadStart = 0
		}
	}
	if !awaited {
		return nil
	}
	return chainOf(deadlock.Cycle(g, c))
}

// overtakes reports whether the draft c passes a waiter. Level 5 assumes so on and below a tree.
func overtakes(g *grant.Table, c *grant.Claim, level uint32) bool {
	for m := range c.Members() {
		if level < command.VersionInheritedHeadStarts && g.Related(m.Lock()) {
			return true
		}
	}
	return g.Overtakes(c)
}

// amongPlainWaiters reports whether the draft c and all the waiters that it could pass have nothing
// but this one lock to wait for or to release, so that their order matters to no other client.
func amongPlainWaiters(g *grant.Table, c *grant.Claim) bool {
	return c.Session() == nil && c.SetSize() == 0 && c.Lock().Waiters().Linked() == 0 && !g.Related(c.Lock())
}
