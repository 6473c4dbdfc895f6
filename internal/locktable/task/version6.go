package task

import (
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file has the rules for scheduled tasks below cluster version 7, which must not change.
//
// There, a run is identified by its whole period, and each schedule has its own newest run. One run
// is the task's current one, and the others are parked with their schedules. The gate knows no
// windows: the frontend and the clients skip a late run by completing it.

// runOfVersion6 returns the run that a claims.
func (x *Task) runOfVersion6(a *command.ClaimTask) target {
	switch parked := x.parkedRun(a); {
	case parked != nil:
		return target{state: parked}
	case x.isOtherSchedule(a), x.precedes(periodOf(a)):
		return x.newRun(periodOf(a))
	}
	return target{state: &x.state}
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

// hasNewSchedule reports whether the current run is the first of a schedule that x did not start
// with.
func (x *Task) hasNewSchedule() bool {
	k := x.scheduleIn(x.slot)
	return k != nil && k.FirstSeen >= x.slot.start && x.hadEarlierPeriod()
}

// noteScheduleOfVersion6 leaves a new schedule that needs a run of its own to switchRunOfVersion6.
func (s *Store) noteScheduleOfVersion6(x *Task, a *command.ClaimTask) {
	own, twin := x.scheduleOf(a), x.scheduleIn(periodOf(a))
	switch {
	case own != nil && a.GetSlotStart() <= own.slot.start:
		s.putSchedule(x, a, *own)
	case twin != nil:
		s.putSchedule(x, a, *twin)
	case x.slot == periodOf(a), x.slot.end != 0 && len(x.schedules()) == 0:
		s.putSchedule(x, a, s.adoptedSchedule(x))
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

// switchRunOfVersion6 parks the current run, and continues with the period, attempts and text of
// next. It reports whether the current run belonged to another schedule.
func (s *Store) switchRunOfVersion6(x *Task, a *command.ClaimTask, next target) (displaces bool) {
	if next.state == &x.state {
		return false
	}
	displaces = x.isOtherSchedule(a)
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
	return displaces
}

// coverOfVersion6 records that the current run is done. A success covers everything up to the
// time at which the next run can start. A skip does so only for the first run of a schedule.
func (s *Store) coverOfVersion6(x *Task) {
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

// recordRunOfVersion6 writes the current run of x to its history, after an attempt or a verdict.
// lost means that the claimant reported nothing.
func (s *Store) recordRunOfVersion6(x *Task, lost bool) {
	if x.series == nil {
		return
	}
	r := Run{
		Outcome: outcomes[x.status], Attempts: x.attempts, SlotStart: x.slot.start, SlotEnd: x.slot.end, Revision: x.revision,
		Owner: x.owner, Started: s.wall(x.since), Duration: x.ended.Sub(x.since), Text: shorten(x.text), BlockedUntil: s.blockedUntil(x),
	}
	earlier := x.findEntry(&r)
	switch {
	case lost:
		r.Text = lostText
	case x.skipped() && earlier != nil:
		// The attempt before the skip is why the run did not succeed.
		blockedUntil := r.BlockedUntil
		r = *earlier
		r.Outcome, r.BlockedUntil = RunFailed, blockedUntil
	case x.skipped():
		r.Outcome, r.Attempts, r.Duration = RunSkipped, 0, 0
	case earlier != nil && x.status == Open && x.attempts == 0:
		r.Attempts = earlier.Attempts // an operator has reset the count
	}
	s.putRun(x, r)
}

// checkSeriesOfVersion6 describes the first violation that it finds, or returns "".
func (s *Store) checkSeriesOfVersion6(x *Task) string {
	for i, k := range x.series.schedules {
		switch {
		case k.Check() != nil || slices.ContainsFunc(x.series.schedules[:i], func(o knownSchedule) bool { return o.Spec == k.Spec }):
			return "a schedule is invalid or duplicated"
		case k.slot.end == 0 || (k.parked == nil) != (k.slot == x.slot):
			return "a schedule has no run, or two"
		case k.parked != nil && (k.parked.slot != k.slot || k.parked.status == Running || s.checkState(k.parked) != ""):
			return "a parked run is invalid"
		}
	}
	hasNewerSchedule := slices.ContainsFunc(x.series.schedules, func(k knownSchedule) bool { return k.Replaced != 0 || k.Returned != 0 })
	hasNewerRun := slices.ContainsFunc(x.series.runs, func(r Run) bool {
		return r.Token != 0 || r.FirstStarted != 0 || r.EarlierError+r.SettledBy+r.CannotStart != ""
	})
	if e := x.series; hasNewerSchedule || hasNewerRun || len(e.others) > 0 || e.forgotten != 0 || e.requested != (period{}) || e.startBy != 0 {
		return "its schedules or runs are newer than the level"
	}
	return ""
}
