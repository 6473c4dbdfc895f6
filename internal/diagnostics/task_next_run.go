package diagnostics

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// NextRun returns the earliest scheduled time whose run can still have its first attempt. That time
// is in the past while the run waits. found is false without a schedule, and during a pause without
// an end.
func (c *TaskClock) NextRun(report *task.Report) (next time.Time, found bool) {
	if len(report.Schedules) == 0 || report.PausedUntil() == task.Indefinitely {
		return next, false
	}

	sched := &report.Schedules[0]
	earliestStart := max(c.now.UnixNano(), sched.Covered, report.PausedUntil())
	start, end, found := c.slot(sched.Spec, wall(earliestStart))
	if !found {
		return next, false
	}

	run := task.Run{SlotStart: start.UnixNano(), SlotEnd: end.UnixNano()}
	isTooLate := earliestStart >= windowEnd(sched, &run)
	fallsIntoPause := run.SlotStart < report.PausedUntil()
	if !isTooLate && !fallsIntoPause && !hasStartedOrEnded(report, run.SlotStart) {
		return start, true
	}

	next = end
	for found && hasStartedOrEnded(report, next.UnixNano()) { // a wrong clock has brought it forward
		_, next, found = c.slot(sched.Spec, next)
	}
	return next, found
}

// NextAttempt returns when the next attempt of a task can start, which is in the past while it waits.
// found is false if none can follow. nextRun is the result of NextRun, or zero, and claimable is
// report.ClaimableAt by the wall clock.
//
// A retry can precede the next scheduled run, but never postpones it.
func (c *TaskClock) NextAttempt(report *task.Report, nextRun, claimable time.Time) (next time.Time, found bool) {
	switch {
	case report.Status == task.Running:
		return nextRun, !nextRun.IsZero()
	case report.Requested:
		return c.now, true
	case len(report.Schedules) == 0:
		return claimable, report.Status == task.Open
	}

	run, hasEntry := c.CurrentRun(report)
	awaitsRetry := report.Status == task.Open && hasEntry && run.Outcome == task.RunOpen && run.Attempts > 0
	if awaitsRetry && claimable.UnixNano() < windowEnd(&report.Schedules[0], &run) {
		return claimable, true
	}
	return nextRun, !nextRun.IsZero()
}

// hasStartedOrEnded reports whether the run of a scheduled time has had an attempt, or has been
// skipped or settled without one.
func hasStartedOrEnded(report *task.Report, scheduled int64) bool {
	if isWorking(report) && report.SlotStart == scheduled && !report.IsManual() {
		return true
	}

	return slices.ContainsFunc(report.PastRuns(), func(run task.Run) bool {
		isUntouched := run.Outcome == task.RunOpen && run.Attempts == 0
		return run.SlotStart == scheduled && !run.IsManual() && !isUntouched
	})
}
