package task

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file decides until when a scheduled run may start. That span is the run's window. It begins
// at the scheduled time, and ends with the period or after the schedule's StartWithin, whichever is
// earlier. For example, a daily run at 02:00 may start until just before 02:00 on the next day, or
// until 02:30 with a StartWithin of 30 minutes. A claim after the window skips the run.
//
// No window applies to a run that an operator has requested.

const (
	// FirstRunDeadline is how long after a scheduled time a cron schedule may appear and still get
	// that run.
	FirstRunDeadline = 15 * time.Minute
	// startAllowance is how long a reserved claim may take to start its work even if its window
	// ends meanwhile. An ordinary claim needs some time for that too.
	startAllowance = 5 * time.Second
)

// closedWindow is the end of a window that has passed, whatever the time is. A call with this
// window can start a run only if an operator has requested that run.
const closedWindow = -1

// isLate reports whether a window that ends at startBy forbids an attempt of the run of the period
// p. startBy is 0 if there is no window.
func (s *Store) isLate(task *Task, p period, startBy int64) bool {
	return startBy != 0 && s.wallNow() > startBy && !task.isRequested(p)
}

// MayStartWork reports whether the claimant of the task, whose claim is reserved, may still start
// its work. After startAllowance, the window must still be open and the run must not be paused.
func (s *Store) MayStartWork(task *Task) bool {
	if task.series == nil || s.now().Sub(task.started) <= startAllowance {
		return true
	}
	return !s.isLate(task, task.period, task.series.startBy) && !s.isPaused(task, task.period)
}

// windowEnd returns the last wall-clock time at which the scheduled claim cmd may start run.
func (s *Store) windowEnd(task *Task, cmd *command.ClaimTask, run targetRun) int64 {
	scheduled := cmd.GetSlotStart()
	limit := cmd.GetSchedule().GetStartWithin()
	if run.mayHaveRun || run.predatesEdit {
		return closedWindow // it could repeat work that has been done
	}
	if !run.isNew && run.period.end < task.claimedSchedule().FirstSeen {
		// An edit does not reopen a run whose period had ended. For example, the hourly run of
		// 02:00 stays closed if the job is changed at 09:00 to run daily at 02:00.
		return run.period.end
	}

	// A schedule without StartWithin has no limit but the period, except for its first run.
	if limit == 0 && run.attempts == 0 && s.appearedTooLate(task, cmd) {
		limit = int64(FirstRunDeadline)
	}
	if limit > 0 && limit < cmd.GetSlotEnd()-scheduled {
		return scheduled + limit
	}
	return cmd.GetSlotEnd() - 1
}

// appearedTooLate reports whether the cron schedule of cmd was deployed more than FirstRunDeadline
// after its latest scheduled time, so that nobody expects that run. For example, a job for 02:00
// that is deployed at 15:00 should first run in the next night.
func (s *Store) appearedTooLate(task *Task, cmd *command.ClaimTask) bool {
	// A record that can expire says nothing about when the job was deployed.
	isKeptForever := cmd.GetKeep() < 0
	if cmd.GetSchedule().GetCron() == "" || !isKeptForever {
		return false
	}

	// The first schedule of a task gets its run however late, unless the client wants it skipped.
	// Such a client reports the skip itself, or asks the server for it, in which case skipIfNew in
	// frontend/v1 sends a claim with CannotStart.
	known := task.schedules()
	isEdit := len(known) > 1
	asksForSkip := cmd.GetCannotStart() != ""
	if !isEdit && !asksForSkip {
		return false
	}

	firstSeen := s.wallNow() // for a task without a record
	if len(known) > 0 {
		firstSeen = task.claimedSchedule().FirstSeen
	}
	return firstSeen-cmd.GetSlotStart() > int64(FirstRunDeadline)
}
