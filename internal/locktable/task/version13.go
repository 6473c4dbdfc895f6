package task

import (
	"slices"
	"strings"
)

// This file has the rules for pauses in cluster versions 8 to 13. A task's pauses are in the order of
// their starts, and only the last can be in effect. Anyone's pause replaces it, and anyone's resume
// ends it.

func (s *Store) pauseInVersion13(task *Task, pause Pause) {
	earlier := task.series.pauses
	if last := len(earlier) - 1; s.wallNow() < task.pausedUntil() {
		pause.Since = earlier[last].Since
		earlier = earlier[:last]
	}

	s.host.Changing(task.lock)
	task.series.requested = period{}
	s.setPausesInVersion13(task, earlier, pause)
	s.dismissDisplaced(task)
}

func (s *Store) resumeInVersion13(task *Task, operator string) {
	if s.wallNow() >= task.pausedUntil() {
		return
	}

	last := len(task.series.pauses) - 1
	pause := task.series.pauses[last]
	pause.Until = max(pause.Since, s.wallNow())
	pause.ResumedBy = strings.Clone(operator)

	s.host.Changing(task.lock)
	s.setPausesInVersion13(task, task.series.pauses[:last], pause)
}

func (s *Store) setPausesInVersion13(task *Task, earlier []Pause, latest Pause) {
	kept := earlier[max(0, len(earlier)-maxPauses+1):] // leaves room for the latest
	s.withTextAccounting(task, func() { task.series.pauses = slices.Concat(kept, []Pause{latest}) })
	s.restartRetention(task)
}
