package v1

import (
	"maps"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// Findings about tasks come from the indexes of scheduled and failed tasks, so their cost does not
// depend on the number of other tasks, and they need no cache.

// taskReader returns the next batch of up to listStep tasks in an index.
type taskReader func(t *locktable.Table, index task.Index, after string) []task.Report

// visitTasks calls visit for the tasks of an index in this node's table, until it returns false.
// The table is not locked during these calls.
func (s *Frontend) visitTasks(next taskReader, index task.Index, visit func(*task.Report, *diagnostics.TaskClock) bool) {
	for after, more := "", true; more; {
		var page []task.Report
		var clock wallClock
		s.backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) {
			page, clock = next(t, index, after), wallClockOf(t, t.Now(), t.Now())
		})
		schedules := clock.taskClock()
		for i := range page {
			if !visit(&page[i], schedules) {
				return
			}
			after = page[i].Name
		}
		more = len(page) == listStep
	}
}

// OverdueTasks returns the number of overdue tasks in this node's table.
func (s *Frontend) OverdueTasks() (n int) {
	all := func(t *locktable.Table, index task.Index, after string) []task.Report {
		return t.TaskReports(index, "", after, listStep)
	}
	s.visitTasks(all, task.Scheduled, func(r *task.Report, schedules *diagnostics.TaskClock) bool {
		if _, overdue := schedules.Overdue(r); overdue {
			n++
		}
		return true
	})
	return n
}

// withTaskFindings returns a copy of v with the findings about the tasks that the caller may read.
// It counts up to maxFindings failed tasks.
func (s *Frontend) withTaskFindings(c *call, v *survey) *survey {
	visible := func(t *locktable.Table, index task.Index, after string) []task.Report {
		return s.taskPage(c, t, index, "", after, listStep)
	}
	kept := diagnostics.NewSurvey(maxFindings)
	s.visitTasks(visible, task.Scheduled, func(r *task.Report, schedules *diagnostics.TaskClock) bool {
		kept.Add(schedules.AnalyzeSchedules(r))
		return true
	})
	s.visitTasks(visible, task.Unresolved, func(r *task.Report, _ *diagnostics.TaskClock) bool {
		kept.Add([]diagnostics.Finding{diagnostics.AnalyzeFailure(&r.Info)})
		return kept.Count[diagnostics.TaskFailed] < maxFindings
	})
	kept.Add(v.findings)
	maps.Copy(kept.Count, v.counts) // which include the findings that v has not kept
	return &survey{findings: kept.Findings(), counts: kept.Count, locks: v.locks, at: v.at, stale: v.stale}
}
