package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file models schedules as they are in version 6, and slots without a schedule in all
// versions.

type mSlot struct{ start, end int64 }

func slotOf(cmd *command.ClaimTask) mSlot { return mSlot{cmd.GetSlotStart(), cmd.GetSlotEnd()} }

// mSchedule is a schedule that a task remembers.
type mSchedule struct {
	every                int64
	cron, zone           string
	slot                 mSlot // of its newest run
	firstSeen, seenUntil int64
}

func (s *mSchedule) isNamedBy(cmd *command.ClaimTask) bool {
	return s.every == cmd.GetSchedule().GetEvery() &&
		s.cron == cmd.GetSchedule().GetCron() &&
		s.zone == cmd.GetSchedule().GetZone()
}

func okSchedule(cmd *command.ClaimTask) bool {
	schedule := cmd.GetSchedule()
	return schedule == nil ||
		(cmd.GetSlotEnd() != 0 && (schedule.GetEvery() > 0) != (schedule.GetCron() != ""))
}

// scheduleOf returns the schedule that cmd names, unless task has not seen it or it has lapsed.
func (task *mTask) scheduleOf(cmd *command.ClaimTask) *mSchedule {
	if task == nil {
		return nil
	}
	for i, schedule := range task.schedules {
		lapsed := i > 0 && cmd.GetSlotStart() > schedule.seenUntil
		if schedule.isNamedBy(cmd) && !lapsed {
			return schedule
		}
	}
	return nil
}

// scheduleIn returns a schedule whose newest run has the given slot, or nil.
func (task *mTask) scheduleIn(slot mSlot) *mSchedule {
	for _, schedule := range task.schedules {
		if schedule.slot == slot {
			return schedule
		}
	}
	return nil
}

// noteSchedule remembers the schedule of cmd, if the task has a run for it.
func (task *mTask) noteSchedule(cmd *command.ClaimTask) {
	own := task.scheduleOf(cmd)
	twin := task.scheduleIn(slotOf(cmd))
	upToDate := own != nil && cmd.GetSlotStart() <= own.slot.start
	adopts := task.slot == slotOf(cmd) || (task.slot != mSlot{} && len(task.schedules) == 0)

	switch {
	case cmd.GetSchedule() == nil:
	case !upToDate && twin != nil:
		task.rememberSchedule(cmd, twin.slot, twin.firstSeen)
	case !upToDate && adopts:
		task.rememberSchedule(cmd, task.slot, 0)
	case own != nil:
		task.rememberSchedule(cmd, own.slot, own.firstSeen)
	}
}

func (task *mTask) rememberSchedule(cmd *command.ClaimTask, slot mSlot, firstSeen int64) {
	schedule := &mSchedule{
		every:     cmd.GetSchedule().GetEvery(),
		cron:      cmd.GetSchedule().GetCron(),
		zone:      cmd.GetSchedule().GetZone(),
		slot:      slot,
		firstSeen: firstSeen,
		seenUntil: cmd.GetSlotEnd(),
	}

	others := slices.DeleteFunc(task.schedules, func(s *mSchedule) bool { return s.isNamedBy(cmd) })
	task.schedules = append([]*mSchedule{schedule}, others[:min(len(others), 7)]...)
}

// runOf returns the slot of the run that cmd claims, and whether that run has yet to start.
func (task *mTask) runOf(cmd *command.ClaimTask) (slot mSlot, isNew bool) {
	newest := task.slot // of the claim's schedule
	if own := task.scheduleOf(cmd); own != nil {
		newest = own.slot
	} else if cmd.GetSchedule() != nil {
		newest = mSlot{}
	}

	if cmd.GetSlotEnd() != 0 && (newest == mSlot{} || cmd.GetSlotStart() > newest.start) {
		return slotOf(cmd), true
	}
	return newest, false
}

// isOtherSchedule reports whether cmd has a schedule to which the current run does not belong.
func (task *mTask) isOtherSchedule(cmd *command.ClaimTask) bool {
	own := task.scheduleOf(cmd)
	return cmd.GetSchedule() != nil && (own == nil || own.slot != task.slot)
}

// switchRun makes the run that cmd claims the current one.
func (m *model) switchRun(task *mTask, cmd *command.ClaimTask) {
	slot, isNew := task.runOf(cmd)
	if slot == task.slot {
		return
	}

	if own := task.scheduleOf(cmd); own != nil {
		own.slot = slot
	} else if cmd.GetSchedule() != nil {
		task.rememberSchedule(cmd, slot, m.wall())
	}

	task.parked[task.slot] = task.mRun
	task.slot = slot
	task.attempts = 0
	task.text = ""

	if !isNew {
		task.attempts = task.parked[slot].attempts
		task.text = task.parked[slot].text
	}
}

// hadEarlierPeriod reports whether task was claimed with a schedule before its current run.
func (task *mTask) hadEarlierPeriod() bool {
	return slices.ContainsFunc(task.schedules, func(s *mSchedule) bool {
		return s.slot != task.slot || s.firstSeen < task.slot.start
	})
}

// lastSlotEnd returns when the last of the runs that task remembers ends, or 0.
func (task *mTask) lastSlotEnd() int64 {
	end := task.slot.end
	for _, schedule := range task.schedules {
		end = max(end, schedule.slot.end)
	}
	return end
}
