package diagnostics

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file has what a task's record says about why its next attempt may not start.

// CannotStart returns why the latest call did not start a run that can still start, if it has said so.
func (c *TaskClock) CannotStart(report *task.Report) string {
	if isWorking(report) {
		return ""
	}

	for i := range slices.Backward(report.PastRuns()) {
		run := &report.PastRuns()[i]
		if run.CannotStart != "" && run.Outcome == task.RunOpen && c.canStart(report, run) {
			return run.CannotStart
		}
	}
	return ""
}

// StoppedAttempt is an attempt that an operator has stopped. Only such an attempt ends long before the
// leases of a dead claimant do.
type StoppedAttempt struct {
	Owner, Metadata string
	Ended           time.Time
}

// LastStoppedAttempt returns the latest attempt of a task, if an operator has stopped it, and has not
// declared it a success. ended is report.Ended by the wall clock.
func LastStoppedAttempt(report *task.Report, ended time.Time) (attempt StoppedAttempt, found bool) {
	if isWorking(report) {
		return attempt, false
	}

	// The history has no metadata, but a later claim of the same job usually has the same.
	if run := lastAttempt(report); run != nil {
		attempt = StoppedAttempt{Owner: run.Owner, Metadata: report.Metadata, Ended: wall(run.Started).Add(run.Duration)}
		return attempt, run.Outcome != task.RunSucceeded && task.IsStopError(run.Text)
	}

	if report.Status == task.Running || report.Status == task.Done {
		return attempt, false // a reserved claim has replaced the attempt's owner
	}

	// Without a history, a verdict erases how the attempt has ended. It then does not count as stopped,
	// because most such attempts have simply failed, on a host whose other leases are alive.
	attempt = StoppedAttempt{Owner: report.Owner, Metadata: report.Metadata, Ended: ended}
	return attempt, task.IsStopError(report.Text)
}

// lastAttempt returns the past run whose attempt has started last, or nil.
func lastAttempt(report *task.Report) (last *task.Run) {
	for i := range report.PastRuns() {
		if run := &report.PastRuns()[i]; run.Attempts > 0 {
			last = later(last, run)
		}
	}
	return last
}
