// Package deadlock answers one question: would a session that is about to wait for a lock wait for itself? It changes nothing.
//
// It reduces the graph of who waits for whom (Holt, Some deadlock properties of computer systems, 1972). A process is a session or a
// private claim. A process that waits for nothing ends, and the heads of the queues get what it held, by the rules of package grant. This
// is repeated until the asker has all that it waits for, or nothing changes. In the second case, the processes that are left wait for each
// other, and a shortest way from the asker back to itself is searched among them.
//
// The reduction includes only what matters to the asker: a lock if an included process waits for it, and its queue up to the last such
// process. It visits each claim a bounded number of times. It ignores lock delays and deadlines, since these end automatically.
package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// MaxVisits bounds the work for one question, in claims looked at. Beyond it the asker may wait, even if that closes a cycle: its wait and
// the lifetimes of the others have an end in any case.
const MaxVisits = 1 << 15

// With more holds than this, looking whether somebody waits for one of them would cost more than it saves.
const cheapHolds = 64

// Step is one step of a cycle: By keeps Waiter from its lock.
type Step struct {
	Waiter, By *grant.Claim
}

// Possible reports whether a session (nil: a private one) that is about to wait for l (nil: for a set) can be part of a cycle at all: that
// takes a client that already waits for a lock on which the session has a claim. It takes little time.
func Possible(s *grant.Session, l *grant.Lock) bool {
	if s == nil || s.Len() == 0 {
		return false
	}
	if s.NumWaiting() > 0 || s.Len() > cheapHolds {
		return true
	}
	for c := s.First(); c != nil; c = c.NextInSession() {
		if c.Lock().Waiters().Len() > 0 || c.Lock() == l {
			return true
		}
	}
	return false
}

// Cycle returns the cycle that would be closed if the session of c waited for c, which is a draft, and for the other members of its
// set. It is nil if there is none.
func Cycle(c *grant.Claim) []Step {
	r := &reduction{
		asker: c.Session(), locks: make(map[*grant.Lock]*lockState), sessions: make(map[*grant.Session]*process),
		private: make(map[*grant.Claim]*process), gone: make(map[*grant.Session]bool),
	}
	me := r.ofSession(c.Session())
	me.draft = c
	me.waitsFor += numLocks(c)
	r.include(me)
	if r.over() {
		return nil
	}
	for m := range c.Members() {
		r.locks[m.Lock()].draft = m
	}
	r.reduce(func() bool { return me.ended })
	if me.ended || r.over() {
		return nil
	}
	return r.cycle(me)
}

// numLocks returns the number of locks that c is on.
func numLocks(c *grant.Claim) int { return max(1, c.SetSize()) }
