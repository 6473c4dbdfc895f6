package task_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check manual runs, and the attempts that they share with scheduled runs.

// triggeredStory returns a story in which the first attempt of Tuesday's run will find a manual run
// pending. That run was triggered at triggerTime.
func triggeredStory(t *testing.T) *story {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, success, 0)
	s.elapsed = triggerTime
	s.trigger()
	s.elapsed = day
	return s
}

const triggerTime = time.Hour

func TestManualRunGetsTheOutcomeOfTheAttemptThatItShares(t *testing.T) {
	reportFailure := func(s *story, a attempt) { s.fail(a, failure) }
	for name, row := range map[string]struct {
		atMostOnce bool
		end        func(*story, attempt)
		want       task.Outcome
	}{
		"a success":                  {false, (*story).succeed, task.RunSucceeded},
		"a lost claim":               {false, (*story).release, task.RunFailed},
		"a failure, at most once":    {true, reportFailure, task.RunFailed},
		"a lost claim, at most once": {true, (*story).release, task.RunUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			s := triggeredStory(t)
			row.end(s, s.begin(job{cron: nightly, atMostOnce: row.atMostOnce}))
			s.wantOutcome(triggerTime, row.want)
			equal(s, "Requested", s.report().Requested, false)
		})
	}
}

func TestManualRunDoesNotShareARunThatItsClientSkips(t *testing.T) {
	s, j := triggeredStory(t), job{cron: nightly}
	s.call(j, tooLate, day)
	s.wantOutcome(triggerTime, task.RunOpen)
	equal(s, "the manual run's fencing token", s.entry(triggerTime).Token, 0)
	s.call(j, success, triggerTime)
}

func TestManualRunIsNeitherGivenToNorSharedByOtherClaims(t *testing.T) {
	s, j := triggeredStory(t), job{cron: nightly}
	s.reject(job{})
	s.succeed(s.grant(s.build(1)))
	equal(s, "Requested", s.report().Requested, true)

	s.call(j, success, day)
	equal(s, "Requested", s.report().Requested, false)
}

func TestTriggerDuringAReservationSharesItsAttempt(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	reserved := s.reserve(s.claim(j))
	s.elapsed = time.Minute
	s.trigger()
	s.startWork(reserved, locktable.Renewed)
	s.succeed(reserved)

	s.wantOutcome(time.Minute, task.RunSucceeded)
	s.call(j, success, nothing)
}

func TestTriggerDuringAnAttemptIsRememberedOnce(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	first := s.begin(j)
	for _, s.elapsed = range []time.Duration{time.Minute, 2 * time.Minute} {
		s.trigger()
	}
	s.succeed(first)

	s.call(j, success, time.Minute)
	s.call(j, success, nothing)
}

func TestEachTriggerAtOneInstantGetsARunOfItsOwn(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.call(j, success, 0)
	s.elapsed = time.Hour
	for _, want := range []time.Duration{time.Hour, time.Hour - 1, time.Hour - 2} {
		s.trigger()
		s.call(j, success, want)
	}
}

func TestTriggerAtAScheduledTimeDoesNotReplaceThatRun(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.call(j, success, 0)
	s.elapsed = day
	s.trigger()
	equal(s, "IsManual", s.begin(j).info.IsManual(), false)
}

func TestManualRunGoesBeforeARetry(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.call(j, failure, 0)
	s.elapsed = time.Hour
	s.trigger()
	s.call(j, failure, time.Hour)
	s.call(j, success, 0)
}

func TestManualSuccessSkipsTheCallsForARunWithoutAttemptsLeft(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, maxAttempts: 1}
	s.keep = time.Hour
	s.call(j, failure, 0)
	s.elapsed = time.Hour
	s.call(job{cron: hourly}, failure, time.Hour) // midnight's run is no longer the current one
	s.elapsed = 90 * time.Minute
	s.trigger()
	s.call(j, success, 90*time.Minute)

	told := s.reject(j)
	equal(s, "the result", told.Text, "not run: the run of 2030-01-07 00:00 UTC has failed, and a manual run has succeeded since")
	equal(s, "KeepUntil", told.KeepUntil, locktable.Never)
	s.wantOutcome(0, task.RunFailed)
}

func TestScheduledSuccessLeavesAnotherRunFailed(t *testing.T) {
	s, old := newStory(t, command.Version), job{cron: nightly, maxAttempts: 1}
	s.call(old, failure, 0)
	s.elapsed = time.Hour
	s.call(job{cron: hourly}, success, time.Hour)
	equal(s, "the status", s.reject(old).Status, task.Failed)
}

// Tuesday's run waits for at_least, while the history drops a manual run from after its time.
func TestDroppedManualRunDoesNotUseUpAScheduledTime(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, atLeast: 30 * time.Hour}
	s.limitHistory(1)
	s.call(j, success, 0)
	for _, s.elapsed = range []time.Duration{day + time.Hour, day + 2*time.Hour} {
		s.trigger()
		s.call(j, success, s.elapsed)
	}

	s.elapsed = day + 7*time.Hour
	s.call(j, success, day)
}

func TestPendingManualRunKeepsTheRecord(t *testing.T) {
	j := job{cron: nightly}
	for name, request := range map[string]func(*story){
		"a trigger": (*story).trigger,
		"a retry after a later run": func(s *story) {
			s.trigger()
			token := s.call(j, failure, time.Hour)
			s.elapsed = 2 * time.Hour
			s.call(job{cron: hourly}, success, 2*time.Hour)
			s.settle(retry, token, locktable.Done)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.keep = time.Hour
			s.call(j, success, 0)
			s.elapsed = time.Hour
			request(s)

			s.advanceTo(5 * day)
			equal(s, "Requested", s.report().Requested, true)
		})
	}
}

func TestRecordExpiresAfterAManualRun(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.keep = time.Hour
	s.call(j, success, 0)
	s.elapsed = time.Hour
	s.trigger()
	equal(s, "KeepUntil", s.report().KeepUntil, locktable.Never)

	s.call(j, success, time.Hour)
	s.advanceTo(day)
	equal(s, "HasTask", s.table.HasTask(taskName), false)
}
