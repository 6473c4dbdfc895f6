package task_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// These tests check which runs need a success, at the edges that the simulated hosts leave open:
// first runs, edits and verdicts (T5 to T7).

func TestRunThatAClientSkipsIsExcusedOnlyIfItPredatesTheJob(t *testing.T) {
	j := job{cron: nightly}

	t.Run("the first run", func(t *testing.T) {
		s := newStory(t, command.Version)
		s.elapsed = 15 * time.Hour
		s.call(j, tooLate, 0)
		s.elapsed = day + time.Minute
		s.wantOverdue(false)
	})

	t.Run("a later run", func(t *testing.T) {
		s := newStory(t, command.Version)
		s.call(j, success, 0)
		s.elapsed = day + 15*time.Hour
		s.call(j, tooLate, day)
		s.elapsed = 2*day + time.Minute
		s.wantOverdue(true)
	})

	t.Run("a first run whose window was open", func(t *testing.T) {
		s := newStory(t, command.Version)
		s.elapsed = 30 * time.Minute
		s.call(job{cron: nightly, startWithin: time.Hour}, tooLate, 0)
		s.elapsed = 2 * time.Hour
		s.wantOverdue(true)
	})
}

func TestShorterWindowDoesNotExcuseRunThatCouldHaveStarted(t *testing.T) {
	s := newStory(t, command.Version)
	s.elapsed = 30 * time.Minute
	s.cannotStart(job{cron: nightly, startWithin: time.Hour})
	s.elapsed = 40 * time.Minute
	s.reject(job{cron: nightly, startWithin: 10 * time.Minute})

	s.elapsed = 2 * time.Hour
	s.wantOverdue(true)
}

func TestEditAfterTheWindowDoesNotExcuseRunThatHasFailed(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, failure, 0)
	s.elapsed = 2 * time.Hour
	s.reject(job{cron: weekdays, startWithin: time.Hour})

	// The window counts from the first call with the edit.
	s.elapsed = 3 * time.Hour
	s.wantOverdue(true)
}

func TestEditExpectsNoSuccessOfRunThatWasSettledAsDone(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	token := s.call(j, failure, 0)
	s.elapsed = time.Hour
	s.call(j, failure, time.Hour)
	s.settle(done, token, locktable.Done)

	s.elapsed = 90 * time.Minute
	s.reject(job{cron: nightly})
	s.elapsed = day + time.Minute
	s.wantOverdue(false)
}

func TestSuccessAfterAnEditClearsTheMissedRunOfTheOldSchedule(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: hourly}, failure, 0)
	s.elapsed = day
	s.wantOverdue(true)

	s.call(job{cron: nightly}, success, day)
	s.wantOverdue(false)
	report := s.report()
	equal(s, "the last success", report.LastSuccess, at(day))
	equal(s, "the first time that needs a success", report.Schedules[0].Covered, at(2*day))
}

func TestSuccessWithAnEarlierReleaseStillCounts(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.succeed(s.grant(withoutSchedule(s.claim(j))))
	s.elapsed = day + time.Minute
	s.cannotStart(j)
	s.wantOverdue(false)
}

func TestVerdictOnEarlierRunDoesNotClearALaterMissedDeadline(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, startWithin: time.Hour}
	token := s.call(j, failure, 0)
	s.elapsed = day
	s.call(j, failure, day)

	s.elapsed = day + 2*time.Hour
	s.settle(done, token, locktable.Done)
	s.wantOverdue(true)
}

// The first call of a job finds its lock busy, and an operator does that run by hand.
func TestCallThatCannotStartGivesANewTaskItsTerms(t *testing.T) {
	s := newStory(t, command.Version)
	told := s.cannotStart(job{cron: nightly, atLeast: 30 * time.Hour})
	equal(s, "the owner", told.Owner, "host")
	equal(s, "the scheduled time", told.SlotStart, at(0))
	s.settle(done, 0, locktable.Done)

	// at_least has held back Tuesday's run, and the record stays to report Wednesday's.
	s.advanceTo(2*day + time.Minute)
	s.wantOverdue(false)
	s.advanceTo(3 * day)
	s.wantOverdue(true)
}

func TestCallThatCannotStartDoesNotInheritAnUnscheduledSuccess(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.succeed(s.begin(job{}))
	s.elapsed = day
	s.cannotStart(j)
	s.call(j, success, day)
}
