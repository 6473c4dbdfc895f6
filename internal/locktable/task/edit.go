package task

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file has the rules for a task that is claimed with more than one schedule. One name is one job,
// so a new schedule is an edit, even if some hosts still use the old one.

// editAllowance is how long after a scheduled time the first call with a new schedule may come and
// get that run even if the job has just run. A crontab line that calls only at the scheduled time
// cannot call any earlier.
const editAllowance = time.Minute

// predatesEdit reports whether a run of the period p would repeat one of the previous schedule. That is
// so if only an edit has scheduled p, the first call with that edit came late, and the job has just run.
func (s *Store) predatesEdit(x *Task, p period) bool {
	known := x.schedules()
	i := slices.IndexFunc(known, func(o knownSchedule) bool { return o.Spec != known[0].Spec && o.FirstSeen <= known[0].FirstSeen })
	if !s.oneJobPerName || i < 0 {
		return false
	}
	if previous := &known[i]; previous.slot.start == p.start || previous.SeenUntil == p.start {
		return false
	}
	edited := known[0].FirstSeen
	if succeededInBetween := p.start < x.series.lastSuccess && x.series.lastSuccess <= edited; succeededInBetween {
		return true
	}
	isLate := edited-p.start > int64(editAllowance)
	return isLate && (!s.lateFirstCalls || x.hasRunSince(p.start-(p.end-p.start)/2))
}

// hasRunSince reports whether an attempt of x is running or has started after a wall-clock time. A later
// run that was done by hand counts too, and so does one that the history has dropped.
func (x *Task) hasRunSince(since int64) bool {
	return x.status == Running || x.series.forgotten > max(0, since) || slices.ContainsFunc(x.series.runs, func(r Run) bool {
		return r.Attempts > 0 && r.Started > since || r.Outcome == RunSucceeded && r.SlotStart > since
	})
}

// SkipsForEdit reports whether the claim a must be told that its run is skipped because the job has just
// run under another schedule. The decision about a must be Skip. x may be nil.
func (s *Store) SkipsForEdit(x *Task, a *command.ClaimTask) bool {
	return s.lateFirstCalls && x != nil && s.runOf(x, a).predatesEdit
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
