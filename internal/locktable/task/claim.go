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

// Decide returns the decision about the claim a on x, which is nil for a new task.
func (s *Store) Decide(x *Task, a *command.ClaimTask) Decision {
	terms := newTerms(a)
	switch {
	case x == nil:
		return Start
	case terms.revision > 0 && terms.revision < x.revision:
		return Outdated
	case x.startsNewSlot(a) && x.NextRunAt(a) > s.now():
		return TooEarly
	case x.startsNewSlot(a), terms.revision > x.revision && x.status != Running:
		return Start
	case x.status == Open && x.at <= s.now() && x.allow(&terms):
		return Start
	case x.Over():
		return Reject
	}
	return Wait
}

// startsNewSlot reports whether a requests a new run of x, by naming a later slot.
func (x *Task) startsNewSlot(a *command.ClaimTask) bool {
	return x.status != Running && a.GetSlotEnd() != 0 && (x.slotEnd == 0 || a.GetSlotStart() > x.slotStart)
}

// NextRunAt returns when the minimum interval between runs allows a to start the next one.
func (x *Task) NextRunAt(a *command.ClaimTask) grant.Time {
	return x.earliestNextRun(time.Duration(a.GetAtLeast()))
}

// Claim grants x, or a new task if x is nil, to r. The decision about a must be Start.
func (s *Store) Claim(x *Task, a *command.ClaimTask, r *grant.Request) *grant.Claim {
	if x == nil {
		x = s.add(&Task{lock: grant.NewManual(a.GetName()), status: Open, at: s.now(), lastRun: noRun})
	}
	s.host.Changing(x.lock)
	newRevision := a.GetRevision() > x.revision
	if x.startsNewSlot(a) {
		x.slotStart, x.slotEnd = a.GetSlotStart(), a.GetSlotEnd()
		s.startRun(x, 0)
	} else if newRevision {
		s.startRun(x, a.GetRevision())
	}
	x.terms = newTerms(a)
	c := s.grants.Grant(grant.LockRequest{Lock: x.lock}, r)
	if newRevision {
		s.dismissOutdated(x)
	}
	return c
}

// Queue makes r a waiter for x. The decision about a must be Wait.
func (s *Store) Queue(x *Task, a *command.ClaimTask, r *grant.Request, deadlines grant.WaitDeadlines) *grant.Claim {
	terms := newTerms(a)
	r.Attrs.UserData = &terms
	x.mayHaveNewer = x.mayHaveNewer || terms.revision > x.revision
	return s.grants.Queue(grant.LockRequest{Lock: x.lock}, r, deadlines, false)
}

// startRun resets x for a new run.
func (s *Store) startRun(x *Task, revision uint64) {
	s.host.Changing(x.lock)
	x.attempts, x.revision = 0, max(x.revision, revision)
	s.rewrite(x, func() { x.text = "" })
}
