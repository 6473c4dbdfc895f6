package task_test

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file has the parts of the oracle's state. Where the manual leaves room, a part has two bounds:
// one for what must happen, and one for what may.

// callLog is what the calls have shown of the job and its edits. An edit neither repeats a run (T2) nor
// starts one for a time before it (T3), and only the schedule in use has deadlines (T5, T6).
type callLog struct {
	job        job           // of the latest call
	since      time.Time     // the first call with its schedule, since one with another
	reverted   bool          // that schedule had been in use before
	lastChange time.Duration // when, by oracle.elapsed, a call last differed from the one before it

	crons    map[string]time.Time // for each schedule, the end of the period of its latest call
	appeared map[string]time.Time // for each schedule, its first call since it last missed a whole period
	foreseen map[int64]bool       // the scheduled times of the periods of all calls, and those that follow them
}

// hasEdits reports whether the hosts have called with more than one schedule.
func (c *callLog) hasEdits() bool { return len(c.crons) > 1 }

// isSettledOn reports whether j is the job of the latest call, and its schedule has not come back after
// an edit. Only then does since say when that schedule appeared.
func (c *callLog) isSettledOn(j job) bool { return j == c.job && !c.reverted }

func (c *callLog) setBack(now time.Time, step time.Duration) {
	c.since = corrected(c.since, now, step)
	for cron, end := range c.crons {
		if end.After(now) { // the calls in that period may not have happened yet
			c.crons[cron] = now
		}
	}
}

// corrected returns t after the wall clock has stepped back to now. Only a time that is then in the
// future moves with it.
func corrected(t, now time.Time, step time.Duration) time.Time {
	if t.After(now) {
		return t.Add(step)
	}
	return t
}

// latestAttempt is the attempt that started last. There is one at a time (T1).
type latestAttempt struct {
	run              *run // nil once the attempt has ended
	latest           *run // also after the attempt has ended
	sharedWith       *run // the manual run that shares it, or nil
	job              job
	claimed, started time.Time // they differ if the claim was reserved
}

// setBack keeps claimed the earliest time at which the table can have the attempt, and started the latest
// at which it can have any. The table corrects only the times that are in the future, and dates a running
// attempt when it ends, by which time the clock may have stepped forward.
func (a *latestAttempt) setBack(now time.Time, step time.Duration) {
	a.claimed = corrected(a.claimed, now, step)
	if a.run == nil && a.started.After(now) {
		a.started = now
	}
}

// interval is when, by oracle.elapsed, at_least stops holding back the next run.
type interval struct {
	earliestEnd time.Duration // no run starts before it
	latestEnd   time.Duration // from then on, a call must start one (T4)
}

// successes has the times of the last success, which makes the runs before it unneeded (T6).
type successes struct {
	certain   time.Time // of a scheduled attempt, or a verdict on a run that has had none
	possible  time.Time // also of a manual run or any other verdict, which may or may not cover later times
	ofAttempt time.Time // of any attempt, but no verdict
}

func (s *successes) setBack(now time.Time, step time.Duration) {
	s.certain = s.certain.Add(step) // at_least counts elapsed time
	s.possible = corrected(s.possible, now, step)
}

// alarm says whether the job is to be reported as overdue.
type alarm struct {
	required bool // a needed run has certainly missed its deadline (T5)
	allowed  bool // one may have (T6)
	raised   bool // it was reported, and nothing has happened that may clear it (T7)

	since     time.Time     // when it was first seen to be required or raised
	laterUses []scheduleUse // those since the schedule in use last had a missed deadline
}

// scheduleUse is one of the schedules that a task remembers. A schedule counts again with other
// deadlines, and when it comes back after a whole period without a call.
type scheduleUse struct {
	job      job
	appeared time.Time
}

// require records that the schedule in use has missed a deadline.
func (a *alarm) require() {
	a.required = true
	a.laterUses = nil
}

func (a *alarm) noteEdit(use scheduleUse) {
	if !slices.Contains(a.laterUses, use) {
		a.laterUses = append(a.laterUses, use)
	}
}

// forgetOldSchedules applies the limit of T5 and T7: a missed deadline is forgotten with its schedule.
func (a *alarm) forgetOldSchedules() {
	if len(a.laterUses) >= task.MaxSchedules {
		a.required = false
		a.raised = false
	}
}

// setBack records a small step back, which can return to before the deadline.
func (a *alarm) setBack(now time.Time) {
	if a.since.IsZero() || a.since.After(now) {
		a.mayClear()
	}
}

// mayClear records an event after which the job need no longer be overdue.
func (a *alarm) mayClear() { *a = alarm{allowed: a.allowed} }

// mustClear records an event after which the job is not overdue.
func (a *alarm) mustClear() { *a = alarm{} }

// becomeUncertain records an event after which either is right.
func (a *alarm) becomeUncertain() { *a = alarm{allowed: true} }
