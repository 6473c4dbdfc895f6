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
	TaskOverdue    Kind = "task_overdue"     // a scheduled run can no longer succeed in time
	TaskFailed     Kind = "task_failed"      // a task has failed, or its outcome is unknown
	TaskNameReused Kind = "task_name_reused" // several schedules use one task name
)

// TaskKinds lists the kinds of findings whose Lock is the name of a task.
var TaskKinds = []Kind{TaskOverdue, TaskFailed, TaskNameReused}

// IsTask reports whether f is about a task.
func (f *Finding) IsTask() bool { return slices.Contains(TaskKinds, f.Kind) }

// AnalyzeSchedules returns the findings about the schedules of a task.
func (c *TaskClock) AnalyzeSchedules(r *task.Report) (found []Finding) {
	if o, overdue := c.Overdue(r); overdue {
		late := c.now.Sub(o.Since)
		cause, advice := c.overdueCause(r, o)
		found = append(found, Finding{
			Kind: TaskOverdue, Lock: r.Name, Weight: 800 + min(late.Hours(), 99),
			Text:    fmt.Sprintf("The run scheduled for %s has been overdue for %s. %s %s", formatTime(o.Scheduled), FormatDuration(late), cause, lastSuccess(r)),
			Advice:  advice + ` Only a success clears this finding. If the job has been retired, delete its record with "doubledutch task forget".`,
			Figures: []Figure{{"overdue_for", late.Seconds()}},
		})
	}
	for i := 1; i < len(r.Schedules); i++ {
		if latest, other := &r.Schedules[0], &r.Schedules[i]; c.bothInUse(other, latest) && !c.samePeriod(other, latest) {
			return append(found, Finding{
				Kind: TaskNameReused, Lock: r.Name, Weight: 150,
				Text:   fmt.Sprintf("Two schedules use this task name: %s and %s. Each gets its runs, but they share one history.", describeSpec(latest.Spec), describeSpec(other.Spec)),
				Advice: "If they are different jobs, give each its own task name with --once. Otherwise update the hosts that still use the old schedule.",
			})
		}
	}
	return found
}

func (c *TaskClock) samePeriod(a, b *task.Schedule) bool {
	startA, endA, _ := c.slot(a.Spec, c.now)
	startB, endB, _ := c.slot(b.Spec, c.now)
	return startA.Equal(startB) && endA.Equal(endB)
}

// overdueCause says why the task has not succeeded, judging by its latest run.
func (c *TaskClock) overdueCause(r *task.Report, o Overdue) (cause, advice string) {
	runs := r.Runs()
	if len(runs) == 0 || wall(runs[0].SlotStart).Before(o.Scheduled) {
		return "No host has called since then.", "Check that cron runs on the hosts, and that they can reach the cluster."
	}
	switch run := &runs[0]; run.Outcome {
	case task.RunRunning:
		return fmt.Sprintf("%s has been running attempt %d for %s.", Owner(run.Owner), run.Attempts, FormatDuration(c.runningFor(run))),
			"If the job hangs, stop it on its host, and give its command a timeout."
	case task.RunSkipped:
		return "The latest run was skipped, because no host called in time.", "Make the hosts call more often, or increase --start-within."
	case task.RunUnknown:
		return fmt.Sprintf("The claim of %s was lost, so the outcome of the latest run is unknown.", Owner(run.Owner)), settleAdvice
	case task.RunSucceeded:
		return "Only another schedule of this task has succeeded since then.", `See the runs with "doubledutch task history".`
	default:
		cause = fmt.Sprintf("The latest attempt, by %s, failed", Owner(run.Owner))
		if run.Text != "" {
			cause += fmt.Sprintf(" with %q", run.Text)
		}
		return cause + ".", "Fix the cause of the failure."
	}
}

const settleAdvice = `Find out whether the work was done, and record that with "doubledutch task settle".`

// AnalyzeFailure returns the finding for a task that has failed or whose outcome is unknown.
func AnalyzeFailure(t *task.Info) Finding {
	f := Finding{Kind: TaskFailed, Lock: t.Name, Weight: 600, Figures: []Figure{{"attempts", float64(t.Attempts)}}}
	if t.Status == task.Unknown {
		f.Text, f.Advice = fmt.Sprintf("The claim of %s on this at-most-once task was lost, so its outcome is unknown.", Owner(t.Owner)), settleAdvice
		return f
	}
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
