package task

import (
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/ordered"
)

// Report is what an operator can learn about a task. It stays valid when the task changes.
type Report struct {
	Info
	// Recurring means that the task has a schedule or revisions, and so a history.
	Recurring bool
	// Schedules are ordered by their latest claim, the most recent first.
	Schedules []Schedule
	// LastSuccess is by the wall clock; 0 if no run is known to have succeeded.
	LastSuccess int64
	// WaitingRevisions are the revisions of the waiters, ascending and without duplicates.
	WaitingRevisions []uint64
	// ReadyWaiters is the number of waiters whose claims are not reserved.
	ReadyWaiters int
	// RequestedRun is the scheduled time of the run that an operator has asked for, if Requested.
	RequestedRun int64

	past    []Run
	running *Run
}

// Runs returns the history, including a run that is in progress, newest first.
func (r *Report) Runs() []Run {
	runs := slices.Clone(r.past)
	if r.running != nil {
		runs = withRun(runs, *r.running)
	}
	slices.Reverse(runs)
	return runs
}

// PastRuns returns the history without an attempt that is in progress. It must not be modified.
func (r *Report) PastRuns() []Run { return r.past }

// Index selects the tasks that Reports visits.
type Index uint8

// The indexes of a store.
const (
	// All has every task.
	All Index = iota
	// Scheduled has the tasks that know their schedule.
	Scheduled
	// Unresolved has the tasks that are failed or unknown.
	Unresolved
	// Retrying has the tasks whose current run has had a failed attempt, and has not ended.
	Retrying
)

// Report describes the named task. It returns false if there is no record.
func (s *Store) Report(name string) (Report, bool) {
	x := s.Get(name)
	if x == nil {
		return Report{}, false
	}
	r := s.report(x)
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		call := CallOf(w)
		if call.revision > 0 {
			r.WaitingRevisions = append(r.WaitingRevisions, call.revision)
		}
		if !call.reserved {
			r.ReadyWaiters++
		}
	}
	slices.Sort(r.WaitingRevisions)
	r.WaitingRevisions = slices.Compact(r.WaitingRevisions)
	return r, true
}

// Reports describes up to limit tasks of an index whose names start with prefix and sort after the
// name after, in byte order. It omits the details of the waiters.
func (s *Store) Reports(index Index, prefix, after string, limit int) []Report {
	tasks := [...]*ordered.Map[string, *Task]{All: s.tasks, Scheduled: s.scheduled, Unresolved: s.failed, Retrying: s.retrying}[index]
	var out []Report
	tasks.Ascend(max(prefix, after), func(name string, x *Task) bool {
		if len(out) >= limit || !strings.HasPrefix(name, prefix) {
			return false
		}
		if name > after {
			out = append(out, s.report(x))
		}
		return true
	})
	return out
}

func (s *Store) report(x *Task) Report {
	r := Report{Info: *s.Info(x)}
	if x.series == nil {
		return r
	}
	r.Recurring, r.LastSuccess, r.RequestedRun, r.past = true, x.series.lastSuccess, x.series.requested.start, x.series.runs
	if s.gated {
		for _, k := range x.series.schedules {
			r.Schedules = append(r.Schedules, k.Schedule)
		}
	} else {
		r.Schedules = x.schedulesOfVersion6()
	}
	if x.status == Running && (x.slot.end != 0 || x.revision != 0) {
		r.running = s.runningEntry(x)
	}
	return r
}
