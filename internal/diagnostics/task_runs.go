package diagnostics

import (
	"cmp"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// Runs returns the history of a task, newest first. It adds up to task.MaxRuns missed runs per
// schedule, and reports an open run as failed or skipped once no attempt can follow.
func (c *TaskClock) Runs(r *task.Report) []task.Run {
	recorded := r.Runs()
	for i := range recorded {
		run := &recorded[i]
		isRequested := r.Requested && run.SlotStart == r.RequestedRun
		periodEnded := run.SlotEnd != 0 && !c.now.Before(wall(run.SlotEnd)) && !isRequested
		if run.Outcome == task.RunOpen && (periodEnded || run.Revision < r.Revision) {
			if run.Outcome = task.RunFailed; run.Attempts == 0 {
				run.Outcome = task.RunSkipped
			}
		}
		if run.Outcome == task.RunRunning {
			run.Duration = c.runningFor(run)
		}
	}
	runs := recorded
	for i := range r.Schedules {
		runs = append(runs, c.missed(r, i, runs)...)
	}
	slices.SortStableFunc(runs, func(a, b task.Run) int { return cmp.Compare(b.SlotStart, a.SlotStart) })
	return runs
}

// runningFor returns how long an attempt has been running. The lock table's own figure is only as
// recent as its last entry.
func (c *TaskClock) runningFor(run *task.Run) time.Duration {
	if run.Started == 0 {
		return run.Duration
	}
	return max(run.Duration, c.now.Sub(wall(run.Started)))
}

// missed returns the past periods of the ith schedule in which a run could have started but none of
// known did, newest first.
func (c *TaskClock) missed(r *task.Report, i int, known []task.Run) (missed []task.Run) {
	k := &r.Schedules[i]
	// Nothing is known about the time before the oldest run in the history.
	oldest := k.Covered
	for j := range known {
		if known[j].SlotEnd != 0 {
			oldest = min(oldest, known[j].SlotStart)
		}
	}
	oldest = max(oldest, k.FirstSeen)
	until := c.now
	if i > 0 {
		until = wall(min(c.now.UnixNano(), k.Replaced))
	}
	for at := until.UnixNano(); at >= oldest && len(missed) < task.MaxRuns; {
		contains := func(run task.Run) bool { return run.SlotStart <= at && at < run.SlotEnd }
		if j := slices.IndexFunc(known, contains); j >= 0 && len(r.Schedules) == 1 {
			at = known[j].SlotStart - 1 // the usual case needs no evaluation of the schedule
			continue
		}
		start, end, ok := c.slot(k.Spec, wall(at))
		period := task.Run{Outcome: task.RunMissed, SlotStart: start.UnixNano(), SlotEnd: end.UnixNano()}
		if !ok || period.SlotStart < oldest {
			break
		}
		at = period.SlotStart - 1
		blocks := func(run task.Run) bool { return run.Started <= period.SlotStart && period.SlotStart < run.BlockedUntil }
		if j := slices.IndexFunc(known, blocks); j >= 0 {
			at = min(at, known[j].Started)
		} else if !end.After(until) && !slices.ContainsFunc(known, func(run task.Run) bool { return run.SlotStart == period.SlotStart }) {
			missed = append(missed, period)
		}
	}
	return missed
}
