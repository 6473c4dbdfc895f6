package diagnostics

import (
	"fmt"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// StaysPaused explains why a job is still paused after a resume, or returns "" if it is not paused.
// The report must be from after the resume. wasAccepted says whether the lock table has accepted it.
func (c *TaskClock) StaysPaused(report *task.Report, resume *command.ControlTask, wasAccepted bool) string {
	pauses := c.Pauses(report)
	if len(pauses) == 0 {
		return ""
	}
	if !wasAccepted && isBeingDeleted(report) {
		return "" // the lock table has rejected the resume for that
	}

	var descriptions []string
	ownReasons := map[string]int{}
	for _, pause := range pauses {
		descriptions = append(descriptions, describePause(&pause))
		if pause.Owner == resume.GetOwner() {
			ownReasons[pause.Reason]++
		}
	}

	text := fmt.Sprintf("%s The job stays paused %s. You are %s.",
		resumeResult(pauses, resume, wasAccepted), strings.Join(descriptions, "; and "), Owner(resume.GetOwner()))
	for reason, count := range ownReasons {
		if reason != "" && count == 1 {
			text += " To end one of your pauses, pass its --reason."
			break
		}
	}
	return text + " To end everyone's pauses, pass --all."
}

// resumeResult says what a resume has done. pauses are those that still last.
func resumeResult(pauses []task.Pause, resume *command.ControlTask, wasAccepted bool) string {
	matches := 0
	for i := range pauses {
		if pauses[i].IsSelectedBy(resume) {
			matches++
		}
	}

	withReason := ""
	if resume.GetReason() != "" {
		withReason = fmt.Sprintf(" with the reason %q", resume.GetReason())
	}

	switch {
	case wasAccepted && resume.GetAll():
		return "All pauses have ended, but a new one has started since."
	case wasAccepted:
		return "Your pause has ended."
	case matches > 1:
		return fmt.Sprintf("Nothing was changed, because you have %d pauses%s.", matches, withReason)
	}
	return fmt.Sprintf("Nothing was changed, because you have no pause%s.", withReason)
}

// describePause returns the owner, the end and the reason of a pause, to follow the word "paused".
func describePause(pause *task.Pause) string {
	text := fmt.Sprintf("by %s until %s", Owner(pause.Owner), pauseEnd(pause))
	if pause.Reason != "" {
		text += fmt.Sprintf(" with the reason %q", pause.Reason)
	}
	return text
}

// pauseEnd returns the end of a pause, to follow the word "until".
func pauseEnd(pause *task.Pause) string {
	if pause.Until == task.Indefinitely {
		return "it is resumed"
	}
	return formatTime(wall(pause.Until))
}
