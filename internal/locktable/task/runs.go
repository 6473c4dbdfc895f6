package task

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file finds the run that a request concerns, and makes it the task's current run.
//
// A scheduled task has one run for each period, which lasts from one scheduled time to the next. A
// run's period is in its field slot; the period's end is 0 if the task has no schedule. A run is
// identified by the start of its period, whichever schedule names that time, so that editing the
// schedule cannot repeat a run.
//
// A task x remembers its runs in decreasing detail:
//
//	x.state             the current run, which is the only one that can be running or be modified
//	x.series.others     other runs that a client can still claim, usually until their period ends
//	x.series.runs       the history, with a summary of each recent run
//	x.series.forgotten  the latest scheduled time that the history has dropped
//
// x.series is nil for a task that has had neither a schedule nor a revision of its code. Each client
// sends its own schedule, so after an edit there are several until all hosts have it. They are in
// x.series.schedules, the most recently claimed first.
//
// An operator can request an attempt of one run, x.series.requested: of a scheduled run that is due,
// of one that has failed (a retry), or of an extra run outside the schedule (a manual run).

// maxOtherRuns bounds series.others.
const maxOtherRuns = MaxSchedules

// target is the run that a client asks to attempt, or that an operator settles.
type target struct {
	*state
	isNew        bool // no attempt of it has been granted
	mayHaveRun   bool // it is new, but older than the history
	predatesEdit bool // it is new, but would repeat a run of the schedule that was in use before
}

// runOf returns the run of the period that the request a names. A request that has a period but no
// schedule starts a new run only if that period is later than the current one.
func (s *Store) runOf(x *Task, a *command.ClaimTask) target {
	p := periodOf(a)
	if a.GetSchedule() == nil {
		if x.precedes(p) {
			return x.newRun(p)
		}
		return target{state: &x.state}
	}
	if x.series == nil {
		return x.newRun(p)
	}
	return s.runAt(x, p)
}

// precedes reports whether p is a period that starts after the current run's period.
func (x *Task) precedes(p period) bool {
	return p.end != 0 && (x.slot.end == 0 || p.start > x.slot.start)
}

// newRun returns a run for the period p that has not started, and so has no end time in lastRun.
func (x *Task) newRun(p period) target {
	return target{state: &state{status: Open, slot: p, revision: x.revision, lastRun: noRun}, isNew: true}
}

// runAt returns the run for a period of the most recently claimed schedule: the run of exactly that
// period, or else one that another schedule has had at the same time, or else a new one.
func (s *Store) runAt(x *Task, p period) target {
	if run, found := s.findRun(x, func(o period) bool { return o == p }); found {
		return run
	}
	// Only at cluster version 7, two schedules that are both in use each get a run at the same time.
	if s.runsSeparately(x, &x.series.schedules[0], p.start) {
		return x.newRun(p)
	}
	// A period of one nanosecond marks a manual run, but only from cluster version 8 (hasControls).
	// Entries of earlier versions must still be applied as they were then.
	isScheduled := func(o period) bool { return o.end != 0 && (!o.isManual() || !s.hasControls) }
	run, found := s.findRun(x, func(o period) bool { return isScheduled(o) && o.start == p.start })
	if !found {
		run = x.newRun(p)
		run.mayHaveRun = x.series.forgotten != 0 && p.start <= x.series.forgotten
		run.predatesEdit = s.predatesEdit(x, p)
	}
	return run
}

// findRun returns the most detailed record of a run whose period matches.
func (s *Store) findRun(x *Task, matches func(period) bool) (run target, found bool) {
	if matches(x.slot) {
		return target{state: &x.state}, true
	}
	for i := range x.series.others {
		if other := &x.series.others[i]; matches(other.slot) {
			return target{state: other}, true
		}
	}
	for i := range slices.Backward(x.series.runs) {
		if r := &x.series.runs[i]; matches(r.period()) {
			return s.runFromHistory(x, r), true
		}
	}
	return target{}, false
}

var statusOfOutcome = [...]Status{RunSucceeded: Done, RunSkipped: Done, RunFailed: Failed, RunUnknown: Unknown, RunOpen: Open}

// runFromHistory reconstructs a scheduled run from its entry in the history.
func (s *Store) runFromHistory(x *Task, r *Run) target {
	if r.isUntouched() { // the entry only records that a call could not start the run
		return x.newRun(r.period())
	}
	age := time.Duration(max(0, s.wallNow()-r.Started))
	run := &state{
		status: statusOfOutcome[r.Outcome], slot: r.period(), revision: r.Revision, attempts: r.Attempts, token: r.Token, text: r.Text,
		owner: r.Owner, since: max(0, s.now()-grant.Time(age)), lastRun: noRun,
	}
	if run.ended = min(run.since.Add(r.Duration), s.now()); run.Over() {
		run.at = grant.Never // for an ended run, this is when its record expires
	}
	return target{state: run}
}

// makeCurrent makes run the current run of x, which is not running. It copies only the period, the
// attempts and their limit, the result or error, and the fencing token; the caller sets the status. It
// reports whether it has displaced a run of a task with a schedule, which it then keeps in others.
func (s *Store) makeCurrent(x *Task, run target) (displaces bool) {
	if run.state == &x.state {
		return false
	}
	next, scheduled := *run.state, len(x.schedules()) > 0
	s.rewrite(x, func() {
		if scheduled {
			x.series.others = slices.DeleteFunc(x.series.others, func(o state) bool { return o.slot == next.slot })
			s.keepOtherRun(x, x.state)
		}
		x.slot, x.attempts, x.text, x.terms.maxAttempts = next.slot, next.attempts, next.text, next.terms.maxAttempts
	})
	if next.token != 0 { // a run without an attempt keeps the fencing token of the run before it
		x.token = next.token
	}
	return scheduled
}

// keepOtherRun stores a run beside the current one, and drops those that no claim can name any more.
// Call it inside Store.rewrite, which updates the count of stored text.
func (s *Store) keepOtherRun(x *Task, run state) {
	others := append(slices.DeleteFunc(x.series.others, func(o state) bool { return o.slot == run.slot }), run)
	others = slices.DeleteFunc(others, func(o state) bool {
		// For an open run, o.at is when its retry delay ends. The history does not record that.
		hasRetryDelay := o.slot.end != 0 && o.status == Open && o.at > s.now()
		return o.slot.end <= s.wallNow() && !hasRetryDelay && !x.isRequested(o.slot)
	})
	if len(others) > maxOtherRuns {
		oldest := slices.IndexFunc(others, func(o state) bool { return !x.isRequested(o.slot) })
		others = slices.Delete(others, oldest, oldest+1)
	}
	if x.series.others = others; len(others) == 0 {
		x.series.others = nil // the usual case, which should cost no memory
	}
}

// isRequested reports whether an operator has asked for an attempt of the run of the period p.
func (x *Task) isRequested(p period) bool {
	return x.series != nil && p.end != 0 && x.series.requested == p
}

// requestYieldsTo reports whether the run of the period p can take the place of the requested run.
// An operator's request for a scheduled run that has had no attempt only means "run the job now",
// so a later run satisfies it. A retry or a manual run does not yield.
func (x *Task) requestYieldsTo(p period) bool {
	isRetryOrManual := func(r Run) bool { return x.isRequested(r.period()) && (r.Token != 0 || r.TriggeredBy != "") }
	return x.series.requested.start < p.start && !slices.ContainsFunc(x.series.runs, isRetryOrManual)
}

// dropRequest withdraws an operator's request for the run of the period p, if there is one.
func (x *Task) dropRequest(p period) {
	if x.isRequested(p) {
		x.series.requested = period{}
	}
}
