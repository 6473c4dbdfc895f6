package task

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// This file decides which waiters get a task, and which are dismissed.

// Serve dismisses the waiters of a task whose run has ended, or grants the claim to the first
// eligible one. It may walk the whole queue, but only once per attempt or retry delay.
func (s *Store) Serve(l *grant.Lock) {
	x := s.Of(l)
	if x == nil || x.status == Running {
		return
	}
	if x.mayHaveStale {
		s.dismiss(x, grant.Outdated, func(terms *Terms) bool { return terms.otherRun || x.outdates(terms) })
		x.mayHaveStale = false
	}
	if x.Over() && !x.passedOver {
		s.dismiss(x, grant.TimedOut, func(terms *Terms) bool { return terms.revision <= x.revision })
		x.passedOver = true
	}
	if s.startNewestRevision(x) || x.at > s.now() {
		return
	}
	if !x.passedOver {
		if w := x.firstEligible(s.now()); w != nil {
			s.grants.GrantManual(w)
			return
		}
		x.passedOver = true
	}
	neverRan := x.attempts == 0 && x.lastRun == noRun && x.revision == 0 && !x.hadEarlierPeriod() // its only claim was revoked
	if !l.InUse() && (x.Over() || neverRan) {
		s.Forget(x)
	}
}

// alive reports whether the session of the waiter w has not expired by now.
func alive(w *grant.Claim, now grant.Time) bool {
	return w.Session() == nil || w.Session().Deadline() > now
}

// firstEligible returns the first waiter whose session is alive and whose terms permit another
// attempt.
func (x *Task) firstEligible(now grant.Time) *grant.Claim {
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		if alive(w, now) && x.allow(TermsOf(w)) {
			return w
		}
	}
	return nil
}

// dismiss removes the waiters of x whose terms match, without spending their keys.
func (s *Store) dismiss(x *Task, why grant.EndReason, matches func(*Terms) bool) {
	for w, next := x.lock.Waiters().First(), (*grant.Claim)(nil); w != nil; w = next {
		next = w.Next()
		if terms := TermsOf(w); matches(terms) {
			if x.outdates(terms) {
				s.NoteOutdated(x, terms.revision, s.host.Owner(w))
			}
			s.grants.RemoveManual(w, why, false)
		}
	}
}
