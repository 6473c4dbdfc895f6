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
	if x.Over() && !x.passedOver {
		s.dismiss(x, grant.TimedOut, func(revision uint64) bool { return revision <= x.revision })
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
	neverRan := x.attempts == 0 && x.lastRun == noRun && x.revision == 0 // its only claim was revoked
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

// startNewestRevision grants x, which is not running, to the first live waiter with the highest
// revision, if that is higher than the task's. It reports whether it did.
func (s *Store) startNewestRevision(x *Task) bool {
	if !x.mayHaveNewer {
		return false
	}
	x.mayHaveNewer = false
	var newest *grant.Claim
	revision := x.revision
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		if x.RevisionOf(w) > revision && alive(w, s.now()) {
			newest, revision = w, x.RevisionOf(w)
		}
	}
	if newest == nil {
		return false
	}
	s.startRun(x, revision)
	s.grants.GrantManual(newest)
	s.dismissOutdated(x)
	return true
}

// dismissOutdated removes the waiters whose revision is lower than that of x.
func (s *Store) dismissOutdated(x *Task) {
	s.dismiss(x, grant.Outdated, func(revision uint64) bool { return revision > 0 && revision < x.revision })
}

// dismiss removes the waiters of x whose revision matches, without spending their keys.
func (s *Store) dismiss(x *Task, why grant.EndReason, matches func(revision uint64) bool) {
	for w, next := x.lock.Waiters().First(), (*grant.Claim)(nil); w != nil; w = next {
		if next = w.Next(); matches(x.RevisionOf(w)) {
			s.grants.RemoveManual(w, why, false)
		}
	}
}
