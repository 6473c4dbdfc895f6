package task

import (
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file chooses the run that a claim is for. Usually that is the claim's own run, the one of
// the period that it names. But the server starts no job, so if an operator requests a retry or a
// manual run, some host's ordinary claim must carry it out.
//
// For example, Monday's run of a daily job has failed, and Tuesday's has succeeded. On Tuesday at
// 10:00 an operator asks for a retry of Monday's. The next claim names Tuesday's period, but has
// nothing to do there, so it gets Monday's run.

// resolve returns the run that cmd claims, and its call.
//
// If an operator has requested another run, the claim gets that run unless it can start its own.
// Its own goes first, because the clients of earlier releases refuse a late run, and would
// otherwise never run the job again. The exception is that a manual run precedes a retry of the
// claim's own run, since such retries could hold it back for the whole window.
func (s *Store) resolve(task *Task, cmd *command.ClaimTask) (targetRun, Call) {
	if s.before(legacy.VersionTaskControls) {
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

// requestedRun returns the run that an operator has asked for. The window of the call is closed, so
// that it can start the run only for as long as the request stands.
func (s *Store) requestedRun(task *Task, cmd *command.ClaimTask) (targetRun, Call) {
	return s.runAt(task, task.series.requested), Call{Terms: newTerms(cmd), startBy: closedWindow}
}

// requestsOtherThan reports whether an operator has asked for a run whose period is not p.
func (task *Task) requestsOtherThan(p period) bool {
	return task.series != nil && task.series.requested != (period{}) && !task.isRequested(p)
}
