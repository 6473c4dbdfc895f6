// Package deadlock detects whether a request that is about to wait would deadlock. It never
// modifies the lock table.
//
// It uses graph reduction (Holt, "Some deadlock properties of computer systems", 1972). A process
// is a shared session or a private claim. A process that waits for nothing ends, and its locks go
// to the heads of their queues by the rules of package grant. This repeats until the requester has
// all its locks or nothing changes. In the second case the remaining processes are stuck, and a
// breadth-first search finds a shortest cycle through the requester.
//
// The reduction includes only what matters to the requester: a lock if an included process waits
// for it, and its queue up to the last such process. It visits each claim a bounded number of
// times. It ignores lock delays, paused limits and deadlines, which end without any process acting.
package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// MaxVisits bounds the number of claims that one check visits. Beyond it the requester may wait
// even if that closes a cycle, which timeouts and TTLs will then break.
const MaxVisits = 1 << 15

// cheapHolds is the number of leases above which Possible would cost more than it saves.
const cheapHolds = 64

// Step is an edge of a cycle: By blocks Waiter.
type Step struct {
	Waiter, By *grant.Claim
}

// Possible is a cheap test of whether session s could close a cycle by waiting at the end of the
// queues of locks that it has no claim on. That requires another client to wait for a lock that s
// holds or waits for. s is nil for a private session.
func Possible(t *grant.Table, s *grant.Session) bool {
	if s == nil || s.Len() == 0 {
		return false
	}
	if s.NumWaiting() > 0 || s.Len() > cheapHolds {
		return true
	}
	for c := s.First(); c != nil; c = c.NextInSession() {
		if c.Lock().Waiters().Len() > 0 || t.Related(c.Lock()) {
			return true
		}
	}
	return false
}

// Independent is a cheap test that the draft claim c will be granted, because it waits only for
// clients that wait for nothing else. It does not walk any queue.
func Independent(t *grant.Table, c *grant.Claim) bool {
	if c.SetSize() > 0 || c.Lock().Tree() || (c.Session() != nil && c.Session().NumWaiting() > 0) {
		return false
	}
	holdersProceed := func(l *grant.Lock) bool {
		for h := l.Holders().First(); h != nil && l.Holders().Linked() > 0; h = h.Next() {
			t.CountSteps(1)
			if s := h.Session(); s != nil && (s.NumWaiting() > 0 || s == c.Session()) {
				return false
			}
		}
		return true
	}
	for tree := range t.TreesAbove(c.Lock()) {
		// An earlier waiter for a tree may wait for any lock below it.
		if w := tree.Waiters().First(); (w != nil && w.Rank().Before(c.Rank())) || !holdersProceed(tree) {
			return false
		}
	}
	return c.Lock().DependentWaiters() == 0 && holdersProceed(c.Lock())
}

// Cycle returns the cycle that queueing the draft claim c would close, or nil. c must belong to a
// shared session, and must not overtake a waiter through a head start.
func Cycle(t *grant.Table, c *grant.Claim) []Step {
	r := reduceWith(t, c)
	defer func() { t.CountSteps(r.visits) }()
	if r.requester.ended || r.over() {
		return nil
	}
	return r.cycle(r.requester)
}

// Completes reports whether the draft claim c will be granted eventually. If the search gives up,
// it returns byDefault.
func Completes(t *grant.Table, c *grant.Claim, byDefault bool) bool {
	r := reduceWith(t, c)
	t.CountSteps(r.visits)
	if r.over() {
		return byDefault
	}
	return r.requester.ended
}

// reduceWith reduces the graph with the draft c added, until its process ends or nothing changes.
func reduceWith(t *grant.Table, c *grant.Claim) *reduction {
	r := &reduction{
		table: t, draft: c, locks: make(map[*grant.Lock]*lockState), sessions: make(map[*grant.Session]*process),
		private: make(map[*grant.Claim]*process), gone: make(map[*grant.Session]bool),
	}
	me := r.owner(c)
	if r.requester = me; c.Session() != nil {
		me.draft = c
		me.waitsFor += numLocks(c)
	}
	r.include(me)
	if r.over() {
		return r
	}
	for m := range c.Members() {
		r.locks[m.Lock()].draft = m
	}
	r.reduce(func() bool { return me.ended })
	return r
}

// numLocks returns the number of locks that c claims.
func numLocks(c *grant.Claim) int { return max(1, c.SetSize()) }
