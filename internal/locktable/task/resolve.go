package task

import "github.com/doubledutch-lock/doubledutch/internal/command"

// resolve returns the run that cmd claims, and its call.
//
// A call that cannot start its own run gets the one that an operator has asked for. Its own goes
// first, because released clients refuse a late run, and would otherwise never run the job again.
// But a manual run precedes a retry, which could otherwise hold it back for the whole window.
func (s *Store) resolve(task *Task, cmd *command.ClaimTask) (targetRun, Call) {
	if s.before(command.VersionTaskControls) {
		return s.resolveOfVersion7(task, cmd)
	}

	run, call := s.ownRun(task, cmd)
	if cmd.GetSchedule() == nil || !task.requestsOtherThan(run.period) {
		return run, call
	}

	yieldsToManual := task.series.requested.isManual() && run.attempts > 0
	if yieldsToManual || s.gate(task, run, &call) != Start {
		return s.requestedRun(task, cmd)
	}
	return run, call
}

// ownRun returns the run of the period that cmd names, and a call with its window.
func (s *Store) ownRun(task *Task, cmd *command.ClaimTask) (targetRun, Call) {
	run := s.runOf(task, cmd)
	call := Call{Terms: newTerms(cmd)}
	if cmd.GetSchedule() != nil {
		call.startBy = s.windowEnd(task, cmd, run)
	}
	return run, call
}

// requestedRun returns the run that an operator has asked for, and a call that only this request
// admits.
func (s *Store) requestedRun(task *Task, cmd *command.ClaimTask) (targetRun, Call) {
	return s.runAt(task, task.series.requested), Call{Terms: newTerms(cmd), startBy: closedWindow}
}

// requestsOtherThan reports whether an operator has asked for a run whose period is not p.
func (task *Task) requestsOtherThan(p period) bool {
	return task.series != nil && task.series.requested != (period{}) && !task.isRequested(p)
}
