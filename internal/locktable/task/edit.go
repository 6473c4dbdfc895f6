package task

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file has the rules for a task that is claimed with more than one schedule. One name is one job,
// so a new schedule is an edit, even if some hosts still use the old one.

// editAllowance is how long after a scheduled time the first call with a new schedule may come and
// still get that run. A crontab line that calls only at the scheduled time cannot call any earlier.
const editAllowance = time.Minute

// predatesEdit reports whether an edit has introduced the most recently claimed schedule of x after
// one of its scheduled times, which the previous schedule did not have.
func (s *Store) predatesEdit(x *Task, scheduled int64) bool {
	known := x.schedules()
	i := slices.IndexFunc(known, func(o knownSchedule) bool { return o.Spec != known[0].Spec && o.FirstSeen <= known[0].FirstSeen })
	if !s.oneJobPerName || i < 0 {
		return false
	}
	if previous := &known[i]; previous.slot.start == scheduled || previous.SeenUntil == scheduled {
		return false
	}
	edited := known[0].FirstSeen
	succeededInBetween := scheduled < x.series.lastSuccess && x.series.lastSuccess <= edited
	return edited-scheduled > int64(editAllowance) || succeededInBetween
}

// noteServed records that the scheduled claim a needs no warning about its time.
func (s *Store) noteServed(x *Task, a *command.ClaimTask) {
	if s.oneJobPerName && a.GetSchedule() != nil {
		x.series.schedules[0].served = a.GetSlotStart()
	}
}

// ranUnderOtherSchedule reports whether only claims with other schedules have started the run of the
// time that a names, and no claim with the schedule of a has been told.
func (s *Store) ranUnderOtherSchedule(x *Task, a *command.ClaimTask) bool {
	known, scheduled := x.schedules(), a.GetSlotStart()
	if !s.oneJobPerName || a.GetSchedule() == nil || len(known) < 2 || known[0].served >= scheduled {
		return false
	}
	isOther := func(o knownSchedule) bool { return o.Spec != known[0].Spec && o.served >= scheduled }
	return slices.ContainsFunc(known, isOther) && s.runAt(x, periodOf(a)).attempts > 0
}

// TellOfOtherSchedule reports whether the claim a, which was not granted, must be told that a claim
// with another schedule has started its run. It does so once for each schedule and time. x may be nil.
func (s *Store) TellOfOtherSchedule(x *Task, a *command.ClaimTask) bool {
	if !s.ranUnderOtherSchedule(x, a) {
		return false
	}
	s.host.Changing(x.lock)
	s.noteServed(x, a)
	return true
}
