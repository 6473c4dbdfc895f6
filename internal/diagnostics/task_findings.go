package diagnostics

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// The kinds of findings about tasks.
const (
	TaskOverdue       Kind = "task_overdue"        // a scheduled run can no longer succeed in time
	TaskFailed        Kind = "task_failed"         // a task has failed, or its outcome is unknown
	TaskAttemptFailed Kind = "task_attempt_failed" // the latest attempt of a task has failed
	TaskNameReused    Kind = "task_name_reused"    // several schedules use one task name
)

// TaskKinds lists the kinds of findings whose Lock is the name of a task.
var TaskKinds = []Kind{TaskOverdue, TaskFailed, TaskAttemptFailed, TaskNameReused}

// IsTask reports whether f is about a task.
func (f *Finding) IsTask() bool { return slices.Contains(TaskKinds, f.Kind) }

// Analyze returns the findings about a task.
func (c *TaskClock) Analyze(r *task.Report) []Finding {
	found := c.analyzeSchedules(r)
	if r.Status >= task.Failed {
		return append(found, analyzeFailure(&r.Info))
	}
	if failed, ok := latestFailure(r); ok {
		return append(found, analyzeFailedAttempt(r, &failed))
	}
	return found
}

// analyzeSchedules returns the findings about the schedules of a task.
func (c *TaskClock) analyzeSchedules(r *task.Report) (found []Finding) {
	if o, overdue := c.Overdue(r); overdue {
		late := c.now.Sub(o.Since)
		cause := c.overdueCause(r, o)
		found = append(found, Finding{
			Kind: TaskOverdue, Lock: r.Name, Weight: 800 + min(late.Hours(), 99),
			Text:    fmt.Sprintf("The run scheduled for %s has been overdue for %s. %s %s", formatTime(o.Scheduled), FormatDuration(late), cause.text, lastSuccess(r)),
			Summary: cause.summary,
			Advice:  cause.advice + ` To run the job now, or to record that it was done by hand, use "doubledutch task settle". If it has been retired, use "doubledutch task forget".`,
			Figures: []Figure{{"overdue_for", late.Seconds()}},
		})
	}
	for i := 1; i < len(r.Schedules); i++ {
		if latest, other := &r.Schedules[0], &r.Schedules[i]; c.bothInUse(latest, other) && !c.areEquivalent(latest.Spec, other.Spec) {
			return append(found, Finding{
				Kind: TaskNameReused, Lock: r.Name, Weight: 150, Summary: "two schedules use this name",
				Text: fmt.Sprintf("Two schedules use this task name: %s and %s. One name is one job, so where their times coincide, only one of them may run.",
					describeSpec(latest.Spec), describeSpec(other.Spec)),
				Advice: "If they are different jobs, give each its own task name with --once. Otherwise update the hosts that still use the old schedule.",
			})
		}
	}
	return found
}

// bothInUse reports whether two schedules have been claimed in their current periods, and the older
// one after the newer one had appeared.
func (c *TaskClock) bothInUse(older, newer *task.Schedule) bool {
	if older.FirstSeen > newer.FirstSeen {
		older, newer = newer, older
	}
	return older.Returned >= max(newer.FirstSeen, 1) && c.bothCalled(older, newer)
}

// comparedPeriods is enough to tell a daily schedule from one that omits a day of the week or month.
const comparedPeriods = 32

// areEquivalent reports whether two schedules have the same periods in the near future.
func (c *TaskClock) areEquivalent(a, b task.Spec) bool {
	at := c.now
	for i := 0; i < comparedPeriods && a != b; i++ {
		startA, endA, _ := c.slot(a, at)
		startB, endB, _ := c.slot(b, at)
		if !startA.Equal(startB) || !endA.Equal(endB) {
			return false
		}
		at = endA
	}
	return true
}

// briefly returns an error as the end of a summary.
func briefly(text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf(": %.48q", text)
}

// quotedAfter returns the start of text in quotes after a separator, or "" if text is empty.
func quotedAfter(separator, text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf("%s%.200q", separator, text)
}

// analyzeFailedAttempt returns the finding for the run of a task's latest failed attempt. It lasts
// while a retry is running, so that an alert does not start over with each one.
func analyzeFailedAttempt(r *task.Report, failed *task.Run) Finding {
	f := Finding{
		Kind: TaskAttemptFailed, Lock: r.Name, Weight: 600, Figures: []Figure{{"attempts", float64(failed.Attempts)}},
		Summary: fmt.Sprintf("attempt %d failed%s", failed.Attempts, briefly(failed.Text)),
		Text:    fmt.Sprintf("Attempt %d failed%s.", failed.Attempts, quotedAfter(" with ", failed.Text)),
		Advice:  `Fix the cause. A success clears this finding, and so does deleting the record with "doubledutch task forget".`,
	}
	if failed.SlotEnd != 0 {
		f.Text = fmt.Sprintf("Attempt %d of the run scheduled for %s failed%s.", failed.Attempts, formatTime(wall(failed.SlotStart)), quotedAfter(" with ", failed.Text))
		f.Advice = `Fix the cause. To run the job again now, or to record that it was done by hand, use "doubledutch task settle".`
	}
	if r.Status == task.Running {
		f.Text += fmt.Sprintf(" %s is retrying.", Owner(r.Owner))
	} else {
		f.Text += fmt.Sprintf(" It was run by %s.", Owner(failed.Owner))
	}
	return f
}

// latestFailure returns the run of the latest attempt that has ended, if that attempt failed.
func latestFailure(r *task.Report) (failed task.Run, found bool) {
	current := task.Run{Attempts: r.Attempts, Text: r.Text, Owner: r.Owner, SlotStart: r.SlotStart, SlotEnd: r.SlotEnd}
	switch {
	case r.Status == task.Running:
		current.Attempts--
		return current, current.Attempts > 0
	case r.Status == task.Done && !r.Skipped():
		return failed, false
	case len(r.Schedules) == 0:
		return current, r.Status == task.Open && r.Attempts > 0
	}
	// The current run may have been skipped, or claimed without an attempt. And the history is in the
	// order of its changes, which include verdicts on earlier runs.
	runs := slices.DeleteFunc(r.Runs(), func(run task.Run) bool { return run.Attempts == 0 && run.Outcome != task.RunSucceeded })
	if len(runs) == 0 {
		return failed, false
	}
	latest := slices.MaxFunc(runs, func(a, b task.Run) int { return cmp.Compare(a.Started, b.Started) })
	return latest, latest.Outcome != task.RunSucceeded
}

// analyzeFailure returns the finding for a task that has failed or whose outcome is unknown.
func analyzeFailure(t *task.Info) Finding {
	f := Finding{Kind: TaskFailed, Lock: t.Name, Weight: 600, Figures: []Figure{{"attempts", float64(t.Attempts)}}}
	if t.Status == task.Unknown {
		f.Text, f.Advice = fmt.Sprintf("The attempt of %s at this at-most-once task ended without a result, so its outcome is unknown.", Owner(t.Owner)), settleAdvice
		if f.Summary = "the outcome is unknown" + briefly(t.Text); t.Text != "" {
			f.Text += fmt.Sprintf(" The last error was %.200q.", t.Text)
		}
		return f
	}
	f.Summary = "failed after " + count(int(t.Attempts), "attempt", "attempts") + briefly(t.Text)
	f.Text = fmt.Sprintf("The task has failed after %s, the last by %s.", count(int(t.Attempts), "attempt", "attempts"), Owner(t.Owner))
	if t.Text != "" {
		f.Text += fmt.Sprintf(" The last error was %.200q.", t.Text)
	}
	f.Advice = `Fix the cause and retry with "doubledutch task settle", or delete the record with "doubledutch task forget".`
	return f
}

func lastSuccess(r *task.Report) string {
	if r.LastSuccess == 0 {
		return "No success is on record."
	}
	return "The last success was at " + formatTime(wall(r.LastSuccess)) + "."
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }

func describeSpec(s task.Spec) string {
	if s.Cron == "" {
		return "every " + FormatDuration(s.Every)
	}
	return fmt.Sprintf("%q in %s", s.Cron, cmp.Or(s.Zone, "UTC"))
}
