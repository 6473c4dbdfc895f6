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
