package task

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file decides what happens to a new claim.

// Decision says what happens to a claim, if the server's limits allow it.
type Decision uint8

// The decisions about a claim.
const (
	// Start means that the claim starts an attempt now.
	Start Decision = iota
	// Wait means that the claim may join the queue.
	Wait
	// Reject means that the claim has nothing to wait for.
	Reject
	// TooEarly means that the claim asks for a new run before NextRunAt.
	TooEarly
	// Outdated means that a higher revision has started.
	Outdated
)

// Decide returns the decision about the claim a on x, which is nil for a new task. NoteSchedule
// must have been called.
func (s *Store) Decide(x *Task, a *command.ClaimTask) Decision {
	if x == nil {
		return Start
	}
	terms, parked := newTerms(a), x.parkedRun(a)
	switch {
	case terms.revision > 0 && terms.revision < x.revision:
		if previous := x.previous(); previous != nil && terms.revision >= previous.revision && (a.GetWait() != 0 || x.Reserved()) {
			return Wait // the newer revision may yet be revoked
		}
		return Outdated
	case parked != nil && !parked.offers(&terms, s.now()):
		return Reject
	case x.status == Running:
		return Wait
	case x.startsNewSlot(a) && x.NextRunAt(a) > s.now():
		return TooEarly
	case parked != nil, x.startsNewSlot(a), terms.revision > x.revision, x.offers(&terms, s.now()):
		return Start
	case x.Over():
		return Reject
	}
	return Wait
}

// startsNewSlot reports whether a names a scheduled run that has not started yet.
func (x *Task) startsNewSlot(a *command.ClaimTask) bool {
	if x.isOtherSchedule(a) {
		return x.parkedRun(a) == nil
	}
	return a.GetSlotEnd() != 0 && (x.slot.end == 0 || a.GetSlotStart() > x.slot.start)
}

// NextRunAt returns when the minimum interval between runs allows a to start the next one.
func (x *Task) NextRunAt(a *command.ClaimTask) grant.Time {
	return x.earliestNextRun(time.Duration(a.GetAtLeast()))
}

// Claim grants x, or a new task if x is nil, to r. The decision about a must be Start.
func (s *Store) Claim(x *Task, a *command.ClaimTask, r *grant.Request) *grant.Claim {
	if x == nil {
		x = s.add(&Task{lock: grant.NewManual(a.GetName()), state: s.newState()})
	}
	s.host.Changing(x.lock)
	terms := newTerms(a)
	parked, otherSchedule, newRevision := x.parkedRun(a), x.isOtherSchedule(a), a.GetRevision() > x.revision
	switch {
	case parked != nil:
		s.switchRun(x, a, &state{slot: parked.slot, attempts: parked.attempts, text: parked.text})
	case x.startsNewSlot(a):
		s.switchRun(x, a, &state{slot: periodOf(a)})
	case newRevision:
		s.startRevision(x, &terms, r.RequestID)
	}
	x.terms = terms
	c := s.grants.Grant(grant.LockRequest{Lock: x.lock}, r)
	if otherSchedule {
		s.dismiss(x, grant.Outdated, func(terms *Terms) bool { return terms.revision == 0 })
	}
	if newRevision && x.previous() == nil {
		s.dismissOutdated(x)
	}
	return c
}

// Queue makes r a waiter for x. The decision about a must be Wait.
func (s *Store) Queue(x *Task, a *command.ClaimTask, r *grant.Request, deadlines grant.WaitDeadlines) *grant.Claim {
	terms := newTerms(a)
	terms.otherRun = x.isOtherSchedule(a) || (a.GetSchedule() != nil && x.startsNewSlot(a))
	r.Attrs.UserData = &terms
	x.mayHaveNewer = x.mayHaveNewer || terms.revision > x.revision
	return s.grants.Queue(grant.LockRequest{Lock: x.lock}, r, deadlines, false)
}
