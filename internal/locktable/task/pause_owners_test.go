package task_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check how the pauses of several operators, their resumes and their triggers combine.

// newJobStory returns the story of a nightly job that has run once.
func newJobStory(t *testing.T, version uint32) *story {
	s := newStory(t, version)
	s.call(job{cron: nightly}, success, 0)
	return s
}

func pauseBy(owner, reason string, duration time.Duration) *command.Command {
	return command.FromControlTask(&command.ControlTask{
		Name: taskName, Action: command.TaskControl_CONTROL_PAUSE, Owner: owner, Reason: reason, Duration: int64(duration),
	})
}

func resumeBy(owner, reason string) *command.Command {
	return command.FromControlTask(&command.ControlTask{
		Name: taskName, Action: command.TaskControl_CONTROL_RESUME, Owner: owner, Reason: reason,
	})
}

func resumeAll() *command.Command {
	return command.FromControlTask(&command.ControlTask{
		Name: taskName, Action: command.TaskControl_CONTROL_RESUME, Owner: "operator", All: true,
	})
}

func triggerWithID(id uint64) *command.Command {
	return command.FromControlTask(&command.ControlTask{
		Name: taskName, Action: command.TaskControl_CONTROL_TRIGGER, Owner: "operator", RequestId: id,
	})
}

// lastingPauses lists the pauses that last, in their order, as in "ann/upgrade 0-2" for the first two hours.
func (s *story) lastingPauses() string {
	var list []string
	for _, pause := range task.Lasting(s.report().Pauses, s.wall().UnixNano()) {
		text := fmt.Sprintf("%s/%s %v-", pause.Owner, pause.Reason, time.Duration(pause.Since-at(0)).Hours())
		if pause.Until != task.Indefinitely {
			text += fmt.Sprint(time.Duration(pause.Until - at(0)).Hours())
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

// The first pause is made at 00:00, and the second at 01:00.
func TestPauseReplacesOnlyOneThatItRepeats(t *testing.T) {
	const hour = time.Hour
	for name, row := range map[string]struct {
		first, second *command.Command
		want          string
	}{
		"a longer one":               {pauseBy("ann", "a", 4*hour), pauseBy("ann", "a", 5*hour), "ann/a 0-6"},
		"a shorter one":              {pauseBy("ann", "a", 0), pauseBy("ann", "a", hour), "ann/a 0-2"},
		"another owner":              {pauseBy("ann", "a", 4*hour), pauseBy("bob", "a", hour), "bob/a 1-2, ann/a 0-4"},
		"another reason":             {pauseBy("ann", "a", 4*hour), pauseBy("ann", "b", 0), "ann/a 0-4, ann/b 1-"},
		"no reason after a reason":   {pauseBy("ann", "a", 4*hour), pauseBy("ann", "", 0), "ann/a 0-4, ann/ 1-"},
		"a longer one, no reasons":   {pauseBy("ann", "", 4*hour), pauseBy("ann", "", 5*hour), "ann/ 0-6"},
		"the same end, no reasons":   {pauseBy("ann", "", 0), pauseBy("ann", "", 0), "ann/ 0-"},
		"a shorter one, no reasons":  {pauseBy("ann", "", 4*hour), pauseBy("ann", "", hour), "ann/ 1-2, ann/ 0-4"},
		"the first one has run out":  {pauseBy("ann", "a", hour), pauseBy("ann", "a", hour), "ann/a 1-2"},
		"another verified identity ": {pauseBy("ann", "a", 0), pauseBy(locktable.Verified("ci", "ann"), "a", hour), "ci\x1fann/a 1-2, ann/a 0-"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newJobStory(t, command.Version)
			s.require(row.first, locktable.Done)
			s.elapsed = hour
			s.require(row.second, locktable.Done)
			equal(s, "the pauses", s.lastingPauses(), row.want)
		})
	}
}

func TestResumeEndsOnlyTheOnePauseThatItSelects(t *testing.T) {
	const all = "ann/a 0-1, ann/b 0-2, bob/a 0-3"
	for name, row := range map[string]struct {
		resume   *command.Command
		wantCode locktable.Code
		want     string
	}{
		"the owner's only pause":    {resumeBy("bob", ""), locktable.Done, "ann/a 0-1, ann/b 0-2"},
		"one of two by its reason":  {resumeBy("ann", "a"), locktable.Done, "ann/b 0-2, bob/a 0-3"},
		"one of two, but not which": {resumeBy("ann", ""), locktable.TaskChanged, all},
		"another owner's reason":    {resumeBy("bob", "b"), locktable.TaskChanged, all},
		"an owner without a pause":  {resumeBy("eve", ""), locktable.TaskChanged, all},
		"another verified identity": {resumeBy(locktable.Verified("ci", "bob"), ""), locktable.TaskChanged, all},
		"everyone's":                {resumeAll(), locktable.Done, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newJobStory(t, command.Version)
			s.require(pauseBy("ann", "a", time.Hour), locktable.Done)
			s.require(pauseBy("bob", "a", 3*time.Hour), locktable.Done)
			s.require(pauseBy("ann", "b", 2*time.Hour), locktable.Done)

			s.require(row.resume, row.wantCode)
			equal(s, "the pauses", s.lastingPauses(), row.want)
		})
	}
}

func TestJobHasUpTo32PausesAndThenRemembersEight(t *testing.T) {
	s := newJobStory(t, command.Version)
	for i := range 32 {
		s.require(pauseBy(fmt.Sprint("host", i), "deploy", time.Duration(32-i)*time.Hour), locktable.Done)
	}
	before := s.report().Pauses
	equal(s, "the number of pauses", len(before), 32)

	s.require(pauseBy("late", "deploy", 0), locktable.TaskChanged)
	equal(s, "whether the pauses are the same", slices.Equal(s.report().Pauses, before), true)
	s.require(pauseBy("host3", "deploy", 0), locktable.Done)

	s.elapsed = time.Hour // the shortest has ended
	s.require(pauseBy("late", "deploy", 0), locktable.Done)
	equal(s, "the number of pauses", len(s.report().Pauses), 32)

	s.require(resumeAll(), locktable.Done)
	equal(s, "the number of pauses in the history", len(s.report().Pauses), 8)
}

func TestTriggerPassesOnePauseButNotTwo(t *testing.T) {
	s := newJobStory(t, command.Version)
	s.require(pauseBy("ann", "", 0), locktable.Done)
	s.trigger()

	s.require(pauseBy("bob", "", time.Hour), locktable.Done)
	equal(s, "Requested after the second pause", s.report().Requested, false)
	s.require(triggerWithID(7), locktable.TaskChanged)

	s.elapsed = time.Hour
	s.require(triggerWithID(7), locktable.Done) // the rejection has not used up the ID
	equal(s, "Requested", s.report().Requested, true)
}

func TestTriggerIgnoresOnlyTheLastRequestID(t *testing.T) {
	s := newJobStory(t, command.Version)
	for i, step := range []struct {
		id       uint64
		wantsRun bool
	}{{7, true}, {7, false}, {0, true}, {0, true}, {7, false}, {8, true}, {7, true}} {
		s.elapsed += time.Minute
		s.require(triggerWithID(step.id), locktable.Done)
		equal(s, fmt.Sprint("Requested after trigger ", i), s.report().Requested, step.wantsRun)
		if step.wantsRun {
			s.call(job{cron: nightly}, success, s.elapsed)
		}
	}
}

// Under the wrong clock, Ann's pause seems to have ended, Bob ends his, and Eve makes a short one.
func TestStepBackRevivesEveryPauseThatWasNotResumed(t *testing.T) {
	s := newJobStory(t, command.Version)
	s.require(pauseBy("ann", "a", 3*time.Hour), locktable.Done)
	s.require(pauseBy("bob", "b", 0), locktable.Done)
	s.whileAhead(4*time.Hour, func() {
		s.require(resumeBy("bob", ""), locktable.Done)
		s.require(pauseBy("eve", "c", time.Hour), locktable.Done)
	})

	equal(s, "the pauses", s.lastingPauses(), "eve/c 0-1, ann/a 0-3")
}

func TestVersion13HasOnePauseThatAnyoneReplacesAndEnds(t *testing.T) {
	s := newJobStory(t, 13)
	s.require(pauseBy("ann", "a", 0), locktable.Done)
	s.elapsed = time.Hour
	s.require(pauseBy("bob", "b", time.Hour), locktable.Done)
	equal(s, "the pauses", s.lastingPauses(), "bob/b 0-2")

	s.require(resumeBy("eve", "c"), locktable.Done)
	equal(s, "the pauses", s.lastingPauses(), "")
}

func TestPauseOfVersion13BelongsToItsOwnerAfterTheRise(t *testing.T) {
	s := newJobStory(t, 13)
	s.require(pauseBy("ann", "a", 0), locktable.Done)
	s.apply(command.FromRaise(&command.Raise{Version: command.Version}))

	s.require(resumeBy("bob", ""), locktable.TaskChanged)
	s.require(resumeBy("ann", ""), locktable.Done)
	equal(s, "the pauses", s.lastingPauses(), "")
}
