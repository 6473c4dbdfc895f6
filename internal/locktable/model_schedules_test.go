package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file models schedules as they are at level 6, and slots without a schedule at all levels.

type mSlot struct{ start, end int64 }

func slotOf(a *command.ClaimTask) mSlot { return mSlot{a.GetSlotStart(), a.GetSlotEnd()} }

// mSchedule is a schedule that a task remembers.
type mSchedule struct {
	every                int64
	cron, zone           string
	slot                 mSlot // of its newest run
	firstSeen, seenUntil int64
}

func (k *mSchedule) isNamedBy(a *command.ClaimTask) bool {
	return k.every == a.GetSchedule().GetEvery() && k.cron == a.GetSchedule().GetCron() && k.zone == a.GetSchedule().GetZone()
}

func okSchedule(a *command.ClaimTask) bool {
	s := a.GetSchedule()
	return s == nil || (a.GetSlotEnd() != 0 && (s.GetEvery() > 0) != (s.GetCron() != ""))
}

// scheduleOf returns the schedule that a names, unless x has not seen it or it has lapsed.
func (x *mTask) scheduleOf(a *command.ClaimTask) *mSchedule {
	if x == nil {
		return nil
	}
	for i, k := range x.schedules {
		if lapsed := i > 0 && a.GetSlotStart() > k.seenUntil; k.isNamedBy(a) && !lapsed {
			return k
		}
	}
	return nil
}

// scheduleIn returns a schedule whose newest run has the given slot, or nil.
func (x *mTask) scheduleIn(slot mSlot) *mSchedule {
	for _, k := range x.schedules {
		if k.slot == slot {
			return k
		}
	}
	return nil
}

// noteSchedule remembers the schedule of a, if the task has a run for it.
func (x *mTask) noteSchedule(a *command.ClaimTask) {
	own, twin := x.scheduleOf(a), x.scheduleIn(slotOf(a))
	upToDate := own != nil && a.GetSlotStart() <= own.slot.start
	adopts := x.slot == slotOf(a) || (x.slot != mSlot{} && len(x.schedules) == 0)
	switch {
	case a.GetSchedule() == nil:
	case !upToDate && twin != nil:
		x.rememberSchedule(a, twin.slot, twin.firstSeen)
	case !upToDate && adopts:
		x.rememberSchedule(a, x.slot, 0)
	case own != nil:
		x.rememberSchedule(a, own.slot, own.firstSeen)
	}
}

func (x *mTask) rememberSchedule(a *command.ClaimTask, slot mSlot, firstSeen int64) {
	k := &mSchedule{a.GetSchedule().GetEvery(), a.GetSchedule().GetCron(), a.GetSchedule().GetZone(), slot, firstSeen, a.GetSlotEnd()}
	others := slices.DeleteFunc(x.schedules, func(o *mSchedule) bool { return o.isNamedBy(a) })
	x.schedules = append([]*mSchedule{k}, others[:min(len(others), 7)]...)
}

// runOf returns the slot of the run that a claims, and whether that run has yet to start.
func (x *mTask) runOf(a *command.ClaimTask) (slot mSlot, isNew bool) {
	newest := x.slot // of the claim's schedule
	if own := x.scheduleOf(a); own != nil {
		newest = own.slot
	} else if a.GetSchedule() != nil {
		newest = mSlot{}
	}
	if a.GetSlotEnd() != 0 && (newest == mSlot{} || a.GetSlotStart() > newest.start) {
		return slotOf(a), true
	}
	return newest, false
}

// isOtherSchedule reports whether a has a schedule to which the current run does not belong.
func (x *mTask) isOtherSchedule(a *command.ClaimTask) bool {
	own := x.scheduleOf(a)
	return a.GetSchedule() != nil && (own == nil || own.slot != x.slot)
}

// switchRun makes the run that a claims the current one.
func (m *model) switchRun(x *mTask, a *command.ClaimTask) {
	slot, isNew := x.runOf(a)
	if slot == x.slot {
		return
	}
	if own := x.scheduleOf(a); own != nil {
		own.slot = slot
	} else if a.GetSchedule() != nil {
		x.rememberSchedule(a, slot, m.wall())
	}
	x.parked[x.slot] = x.mRun
	x.slot, x.attempts, x.text = slot, 0, ""
	if !isNew {
		x.attempts, x.text = x.parked[slot].attempts, x.parked[slot].text
	}
}

// hadEarlierPeriod reports whether x was claimed with a schedule before its current run.
func (x *mTask) hadEarlierPeriod() bool {
	return slices.ContainsFunc(x.schedules, func(k *mSchedule) bool { return k.slot != x.slot || k.firstSeen < x.slot.start })
}

// lastSlotEnd returns when the last of the runs that x remembers ends, or 0.
func (x *mTask) lastSlotEnd() int64 {
	end := x.slot.end
	for _, k := range x.schedules {
		end = max(end, k.slot.end)
	}
	return end
}
