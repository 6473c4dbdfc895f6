package task

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A task remembers the schedules with which it is claimed, each with the period of its newest run.
// Runs are identified by their period, so schedules that yield the same period share a run. One run
// is the task's current one. The runs of the other schedules are parked, so that a claim is always
// decided by the run of its own schedule.

const (
	// MaxSchedules is the number of schedules that a task remembers.
	MaxSchedules = 8
	// maxScheduleBytes bounds a cron expression together with its time zone.
	maxScheduleBytes = 512
)

// Spec is a schedule as a client wrote it: a period, or a cron expression and a time zone.
type Spec struct {
	Every      time.Duration
	Cron, Zone string
}

// Schedule is a schedule with which a task has been claimed. Times are by the wall clock.
type Schedule struct {
	Spec
	// The deadlines in its latest claim, counted from the scheduled time; 0 for none.
	StartWithin, OverdueAfter time.Duration
	// FirstSeen is when it was first claimed, or 0 if the record is older than its schedule.
	FirstSeen int64
	// SeenUntil is the end of the period in which it was last claimed.
	SeenUntil int64
	// Covered is the time before which no scheduled run needs to succeed any more.
	Covered int64
}

// ScheduleOf converts the schedule in a claim.
func ScheduleOf(s *command.TaskSchedule) Schedule {
	return Schedule{
		Spec:        Spec{time.Duration(s.GetEvery()), s.GetCron(), s.GetZone()},
		StartWithin: time.Duration(s.GetStartWithin()), OverdueAfter: time.Duration(s.GetOverdueAfter()),
	}
}

// Check validates the parts of k that a client chooses.
func (k Schedule) Check() error {
	switch {
	case (k.Every == 0) == (k.Cron == "") || (k.Zone != "" && k.Cron == ""):
		return errors.New("a schedule must have either a period or a cron expression")
	case len(k.Cron)+len(k.Zone) > maxScheduleBytes:
		return fmt.Errorf("the cron expression and its time zone are longer than %d bytes", maxScheduleBytes)
	case min(k.Every, k.StartWithin, k.OverdueAfter) < 0 || max(k.Every, k.StartWithin, k.OverdueAfter) > MaxDuration:
		return fmt.Errorf("every, start_within and overdue_after must be at most %d seconds", MaxDuration/time.Second)
	}
	return nil
}

// knownSchedule is a schedule with its newest run.
type knownSchedule struct {
	Schedule
	slot   period
	parked *state // immutable; nil if the run is the task's current one
}

// schedules returns the schedules of x, which may be nil.
func (x *Task) schedules() []knownSchedule {
	if x == nil || x.series == nil {
		return nil
	}
	return x.series.schedules
}

// scheduleOf returns the schedule that a names, or nil if it is new. A schedule that another one
// has replaced for a whole period is new again, so that reverting an edit is like making one.
func (x *Task) scheduleOf(a *command.ClaimTask) *knownSchedule {
	all, spec := x.schedules(), ScheduleOf(a.GetSchedule()).Spec
	for i := range all {
		if k := &all[i]; k.Spec == spec && (i == 0 || a.GetSlotStart() <= k.SeenUntil) {
			return k
		}
	}
	return nil
}

// scheduleIn returns a schedule whose newest run has the period p, or nil.
func (x *Task) scheduleIn(p period) *knownSchedule {
	all := x.schedules()
	if i := slices.IndexFunc(all, func(k knownSchedule) bool { return k.slot == p }); i >= 0 {
		return &all[i]
	}
	return nil
}

// isOtherSchedule reports whether a has a schedule to which the current run does not belong.
func (x *Task) isOtherSchedule(a *command.ClaimTask) bool {
	own := x.scheduleOf(a)
	return a.GetSchedule() != nil && (own == nil || own.parked != nil)
}

// parkedRun returns the parked run that a claims, or nil.
func (x *Task) parkedRun(a *command.ClaimTask) *state {
	if own := x.scheduleOf(a); own != nil && a.GetSlotStart() <= own.slot.start {
		return own.parked
	}
	return nil
}

// hadEarlierPeriod reports whether x was claimed with a schedule before its current run.
func (x *Task) hadEarlierPeriod() bool {
	return slices.ContainsFunc(x.schedules(), func(k knownSchedule) bool { return k.slot != x.slot || k.FirstSeen < x.slot.start })
}

// hasNewSchedule reports whether the current run is the first of a schedule that x did not start
// with.
func (x *Task) hasNewSchedule() bool {
	k := x.scheduleIn(x.slot)
	return k != nil && k.FirstSeen >= x.slot.start && x.hadEarlierPeriod()
}

// ScheduleBytes returns how much text the schedule of a would add to x, which may be nil.
func (x *Task) ScheduleBytes(a *command.ClaimTask) int {
	if x.scheduleOf(a) != nil {
		return 0
	}
	return len(a.GetSchedule().GetCron()) + len(a.GetSchedule().GetZone())
}

// NoteSchedule records that x, which may be nil, is claimed with the schedule of a, whether or not
// the claim will be granted. A new schedule that needs a run of its own is left to Claim.
func (s *Store) NoteSchedule(x *Task, a *command.ClaimTask) {
	if x == nil || a.GetSchedule() == nil {
		return
	}
	own, twin := x.scheduleOf(a), x.scheduleIn(periodOf(a))
	switch {
	case own != nil && a.GetSlotStart() <= own.slot.start:
		s.putSchedule(x, a, *own)
	case twin != nil:
		s.putSchedule(x, a, *twin)
	case x.slot == periodOf(a), x.slot.end != 0 && len(x.schedules()) == 0:
		// The current run was started without a schedule, by an earlier release.
		adopted := knownSchedule{Schedule: Schedule{Covered: x.slot.start}, slot: x.slot}
		if x.status == Done {
			adopted.Covered = max(x.slot.end, s.wall(x.earliestNextRun(0)))
		}
		s.putSchedule(x, a, adopted)
	case own != nil:
		s.putSchedule(x, a, *own)
	}
}

// putSchedule stores k as the most recently claimed schedule, with the spelling and deadlines of a.
func (s *Store) putSchedule(x *Task, a *command.ClaimTask, k knownSchedule) {
	claimed := ScheduleOf(a.GetSchedule())
	k.Spec = Spec{claimed.Every, strings.Clone(claimed.Cron), strings.Clone(claimed.Zone)}
	k.StartWithin, k.OverdueAfter, k.SeenUntil = claimed.StartWithin, claimed.OverdueAfter, a.GetSlotEnd()
	s.host.Changing(x.lock)
	s.rewrite(x, func() {
		if x.series == nil {
			x.series = new(series)
		}
		others := slices.DeleteFunc(x.series.schedules, func(o knownSchedule) bool { return o.Spec == k.Spec })
		x.series.schedules = slices.Insert(others[:min(len(others), MaxSchedules-1)], 0, k)
	})
	s.scheduled.Set(x.Name(), x)
}

// switchRun parks the current run, and continues with the period, attempts and text of next, which
// is the run that a claims.
func (s *Store) switchRun(x *Task, a *command.ClaimTask, next *state) {
	if own := x.scheduleOf(a); own != nil {
		own.slot = next.slot
	} else if a.GetSchedule() != nil {
		s.putSchedule(x, a, knownSchedule{Schedule: Schedule{FirstSeen: s.wall(s.now()), Covered: next.slot.start}, slot: next.slot})
	}
	s.rewrite(x, func() {
		for i := range x.schedules() {
			if k := &x.series.schedules[i]; k.slot == next.slot {
				k.parked = nil
			} else if k.parked == nil {
				current := x.state
				k.parked = &current
			}
		}
		x.slot, x.attempts, x.text = next.slot, next.attempts, next.text
	})
}

// cover records that the current run is done. A success covers everything up to the time at which
// the next run can start. A skip does so only for the first run of a schedule, which was due before
// the job existed.
func (s *Store) cover(x *Task) {
	if x.series == nil {
		return
	}
	skipped := x.skipped()
	if !skipped {
		x.series.lastSuccess = s.wall(s.now())
	}
	for i := range x.series.schedules {
		if k := &x.series.schedules[i]; k.parked == nil && (!skipped || (k.FirstSeen >= x.slot.start && x.attempts == 1)) {
			k.Covered = max(x.slot.end, s.wall(x.earliestNextRun(0)))
		}
	}
}
