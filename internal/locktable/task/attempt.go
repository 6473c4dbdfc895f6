package task

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file has the changes of a task's status.

// Started records that c has claimed its task. The terms of c apply from now on. It returns the
// owner of the previous attempt.
func (s *Store) Started(c *grant.Claim) (previousOwner string) {
	x := s.Of(c.Lock())
	if terms := TermsOf(c); terms != nil {
		x.terms = *terms
		s.grants.SetUserData(c, nil)
	}
	s.disarm(x)
	previousOwner = x.owner
	s.rewrite(x, func() { x.owner, x.metadata, x.progress = "", "", "" })
	s.setStatus(x, Running)
	x.at = 0
	x.attempts++
	x.token = c.Token()
	x.since, x.ended = s.now(), 0
	return previousOwner
}

// Ended records that the claim c has ended. counts is false if no work was done under it, because
// it was revoked or only reserved. Ended returns the owner that the record has now.
func (s *Store) Ended(c *grant.Claim, why grant.EndReason, counts bool) (owner string) {
	x := s.Of(c.Lock())
	x.mayHaveStale, x.terms.reserved = s.keepsSeries, false
	if !counts && x.previous() != nil {
		s.revokeRevision(x)
		return x.owner
	}
	s.rewrite(x, func() {
		x.owner, x.metadata = s.host.Owner(c), c.Metadata()
		if x.series != nil {
			x.series.previous = nil
		}
	})
	x.ended = s.now()
	switch {
	case why == grant.Finished:
		s.setOver(x, Done)
	case !counts:
		x.attempts--
		s.setOpen(x, 0)
	case why != grant.Failed && x.terms.atMostOnce:
		s.setOver(x, Unknown)
	case !x.allow(&x.terms):
		s.setOver(x, Failed)
	default:
		s.setOpen(x, x.terms.retryDelay)
	}
	if counts {
		s.recordRun(x, why != grant.Finished && why != grant.Failed)
	}
	return x.owner
}

func (s *Store) setOpen(x *Task, delay time.Duration) {
	s.setStatus(x, Open)
	x.at = s.now().Add(delay)
	s.arm(x)
}

func (s *Store) setOver(x *Task, status Status) {
	s.setStatus(x, status)
	x.at = grant.Never
	if status != Unknown {
		x.lastRun = s.now()
		if x.terms.keep >= 0 {
			x.at = max(s.now().Add(x.terms.keep), s.slotsOver(x), x.earliestNextRun(0))
		}
	}
	if status == Done {
		s.cover(x)
	}
	s.arm(x)
}

// Finish ends the running attempt of x with a result or an error. The caller must serve x.
func (s *Store) Finish(x *Task, failed bool, text string) {
	c, why := x.Claimant(), grant.Finished
	if failed {
		why = grant.Failed
	}
	s.host.Changing(x.lock)
	if !failed || !x.Reserved() { // otherwise no attempt has failed, so the last error stands
		s.rewrite(x, func() { x.text = strings.Clone(text) })
	}
	x.finisher, x.finisherFailed = c.Key(), failed
	s.grants.RemoveManual(c, why, true)
}

// SetProgress replaces the progress report of the running attempt of x.
func (s *Store) SetProgress(x *Task, progress string) {
	s.host.Changing(x.lock)
	s.rewrite(x, func() { x.progress = strings.Clone(progress) })
}

// Settle gives a failed or unknown task another status. Open restores all its attempts. If the run
// is still over, the caller must serve x.
func (s *Store) Settle(x *Task, to Status, text string) {
	s.host.Changing(x.lock)
	s.disarm(x)
	s.rewrite(x, func() { x.text = strings.Clone(text) })
	if to == Open {
		x.attempts = 0
		s.setOpen(x, 0)
	} else {
		s.setOver(x, to)
	}
	s.recordRun(x, false)
}
