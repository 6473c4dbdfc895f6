package diagnostics

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
	"github.com/doubledutch-lock/doubledutch/internal/schedule"
)

// TaskClock evaluates the schedules of tasks at one moment. The lock table only stores them,
// because cron libraries and time zone databases may differ between servers. A TaskClock is not
// safe for concurrent use.
type TaskClock struct {
	now    time.Time
	parsed map[task.Spec]*schedule.Schedule
}

// NewTaskClock returns a clock for the given wall-clock time.
func NewTaskClock(now time.Time) *TaskClock {
	return &TaskClock{now: now, parsed: map[task.Spec]*schedule.Schedule{}}
}

// slot returns the period of a schedule that contains at. ok is false if there is none, or if this
// server does not know the time zone.
func (c *TaskClock) slot(spec task.Spec, at time.Time) (start, end time.Time, ok bool) {
	s, seen := c.parsed[spec]
	if !seen {
		// The node that accepted the claim has validated the schedule.
		if spec.Cron == "" {
			s, _ = schedule.Every(spec.Every)
		} else {
			s, _ = schedule.Cron(spec.Cron, spec.Zone)
		}
		c.parsed[spec] = s
	}
	if s == nil {
		return start, end, false
	}
	start, end, err := s.Slot(at)
	return start, end, err == nil
}

func wall(nanos int64) time.Time { return time.Unix(0, nanos).UTC() }

// Overdue describes a scheduled run that can no longer succeed in time.
type Overdue struct {
	// Scheduled is the earliest scheduled time that no success has covered.
	Scheduled time.Time
	// Since is when its deadline passed.
	Since time.Time
}

// Overdue reports whether a task is overdue.
//
// The server cannot tell an edited schedule from one whose hosts have stopped calling. So it
// monitors the most recently claimed schedule, and another one only while both are in use. An edit
// does not hide a run that was overdue before it.
func (c *TaskClock) Overdue(r *task.Report) (Overdue, bool) {
	for i := range r.Schedules {
		k, latest := &r.Schedules[i], &r.Schedules[0]
		o, late := c.overdueBy(r, k)
		if !late {
			continue
		}
		predatesEdit := !o.Since.After(wall(latest.FirstSeen)) && wall(r.LastSuccess).Before(o.Since)
		if i == 0 || predatesEdit || c.bothInUse(k, latest) {
			return o, true
		}
	}
	return Overdue{}, false
}

// overdueBy reports whether the earliest uncovered run of one schedule is past its deadline.
func (c *TaskClock) overdueBy(r *task.Report, k *task.Schedule) (Overdue, bool) {
	covered := wall(k.Covered)
	if c.now.Before(covered) {
		return Overdue{}, false
	}
	due, end, ok := c.slot(k.Spec, covered)
	if ok && due.Before(covered) {
		// A long run or at_least used up part of this period, perhaps too much for a host to call.
		due, end, ok = c.slot(k.Spec, end)
	}
	// The first run of a job was due before the job existed, and gets its full time.
	from := wall(max(due.UnixNano(), k.FirstSeen))
	isRunning := r.Status == task.Running && wall(r.SlotStart).Equal(due)
	deadline := end
	switch {
	case k.OverdueAfter > 0:
		deadline = from.Add(k.OverdueAfter)
	case isRunning:
		deadline = from.Add(end.Sub(due))
	}
	// A deadline beyond the period can be met by a later run, whatever happens to this one.
	needsThisRun := k.OverdueAfter <= end.Sub(due)
	if lastStart := from.Add(k.StartWithin); k.StartWithin > 0 && needsThisRun && !isRunning && lastStart.Before(deadline) {
		deadline = lastStart
	}
	return Overdue{Scheduled: due, Since: deadline}, ok && !c.now.Before(deadline)
}

// bothInUse reports whether two schedules have been claimed in their current periods, and the older
// one for a run that became due after the newer one had appeared.
func (c *TaskClock) bothInUse(older, newer *task.Schedule) bool {
	if older.FirstSeen > newer.FirstSeen {
		older, newer = newer, older
	}
	if !c.now.Before(wall(min(older.SeenUntil, newer.SeenUntil))) {
		return false
	}
	start, _, ok := c.slot(older.Spec, c.now)
	return ok && start.After(wall(newer.FirstSeen))
}
