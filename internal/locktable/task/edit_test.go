package task_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check which runs an edit of the schedule creates, and what its callers are told.

// atOne is a nightly job that an edit has moved to 01:00.
var atOne = job{cron: "0 1 * * *", startWithin: 4 * time.Hour}

func TestLateFirstCallAfterAnEditIsSkippedOnlyIfTheJobHasJustRun(t *testing.T) {
	old := job{cron: nightly, startWithin: 10 * time.Minute}
	for name, row := range map[string]struct {
		midnight func(*story) // what has become of the run at the old time
		want     time.Duration
	}{
		"it has failed": {func(s *story) { s.call(old, failure, 0) }, nothing},
		"it was done by hand": {func(s *story) {
			s.cannotStart(old)
			s.settle(done, 0, locktable.Done)
		}, nothing},
		"it ran before the task had a history": {func(s *story) {
			s.succeed(s.grant(withoutSchedule(s.claim(old))))
			s.reject(old)
		}, nothing},
		"it was skipped": {func(s *story) {
			s.elapsed = 30 * time.Minute
			s.reject(old)
		}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			row.midnight(s)
			s.elapsed = 90 * time.Minute
			s.call(atOne, success, row.want)
		})
	}
}

// withoutSchedule turns a into the claim of an earlier release, which names only its period.
func withoutSchedule(a *command.ClaimTask) *command.ClaimTask {
	a.Schedule = nil
	return a
}

func TestEditDoesNotRepeatAnAttemptThatSucceededAfterTheNewTime(t *testing.T) {
	s := newStory(t, command.Version)
	long := s.begin(job{cron: nightly})
	s.elapsed = time.Hour + 20*time.Second
	s.succeed(long)

	s.elapsed = time.Hour + 40*time.Second // the first call with the edit is not late
	s.call(atOne, success, nothing)
}

func TestEditDuringAnAttemptExpectsNoRunAtTheNewTime(t *testing.T) {
	s := newStory(t, command.Version)
	first := s.begin(job{cron: nightly})
	s.elapsed = 90 * time.Minute
	s.reject(atOne)
	s.fail(first, failure)

	s.elapsed = 12 * time.Hour
	s.wantOverdue(false)
	s.call(atOne, success, nothing)
}

// An hourly job has run at 23:40, and becomes a nightly one. Both schedules have midnight, so it is
// not the edit that has scheduled that run.
func TestEditDoesNotSkipATimeThatTheOldScheduleHasToo(t *testing.T) {
	const interval = 30 * time.Minute
	old := job{cron: hourly, atLeast: interval}
	edited := job{cron: nightly, atLeast: interval, startWithin: 4 * time.Hour}

	for name, heldBack := range map[string][]job{
		"no host has called for it":             nil,
		"a call with the old one came too soon": {old},
		"a later edit has reached another host": {edited, {cron: "0 22 * * *", atLeast: interval}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.elapsed = day - 20*time.Minute
			s.call(old, success, day-time.Hour)

			s.elapsed = day + 2*time.Minute
			for _, j := range heldBack {
				s.reject(j)
				s.elapsed += time.Minute
			}

			s.elapsed = day + 20*time.Minute
			s.call(edited, success, day)
		})
	}
}

func TestEditDoesNotEndTheRetriesOfARun(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, failure, 0)
	s.elapsed = 2 * time.Hour // too late for a first run
	s.call(job{cron: weekdays}, success, 0)
}

func TestLateFirstRunOfAnEditStartsIfTheRecordCanExpire(t *testing.T) {
	s := newStory(t, command.Version)
	s.keep = 7 * day
	s.call(job{cron: nightly}, success, 0)
	s.elapsed = 21 * time.Hour
	s.call(job{cron: "0 20 * * *"}, success, 20*time.Hour)
}

// Both schedules are old, so only the dropped history says that midnight may have had its run.
func TestSecondScheduleDoesNotRepeatRunThatTheHistoryHasDropped(t *testing.T) {
	for name, version := range map[string]uint32{"version 7": 7, "newest version": command.Version} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, version)
			s.limitHistory(1)
			s.call(job{cron: hourly}, success, 0)
			s.call(job{cron: nightly}, success, nothing)

			s.elapsed = time.Hour
			s.call(job{cron: hourly}, success, time.Hour)
			s.call(job{cron: nightly}, success, nothing)
		})
	}
}

func TestCallIsToldOnceThatAnotherScheduleHadItsRun(t *testing.T) {
	s := newStory(t, command.Version)
	first, second := job{cron: nightly}, job{cron: weekdays}
	s.call(first, success, 0)

	equal(s, "the warning for the first call", s.reject(second).OtherSchedule, true)
	equal(s, "the warning for the second call", s.reject(second).OtherSchedule, false)
	equal(s, "the warning for the schedule that had the run", s.reject(first).OtherSchedule, false)
}

func TestCallIsToldWhyItsRunIsSkipped(t *testing.T) {
	for name, row := range map[string]struct {
		version uint32
		caller  job
		text    string
		warns   bool
	}{
		"after an edit": {
			command.Version, atOne,
			"not run: the run of 2030-01-07 01:00 UTC is from before the schedule was edited, and the job has just run", true,
		},
		"after an edit in version 8": {
			8, atOne,
			"not run: the run of 2030-01-07 01:00 UTC is from before the schedule was edited", false,
		},
		"after its window": {
			command.Version,
			job{cron: nightly, startWithin: time.Hour},
			"not run: the run of 2030-01-07 00:00 UTC would start 5400 s late (1h30m0s), and the limit is 1h0m0s; " +
				"the previous attempt failed: exit code 1", false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, row.version)
			s.call(job{cron: nightly}, failure, 0)
			s.elapsed = 90 * time.Minute

			told := s.reject(row.caller)
			equal(s, "the result", told.Text, row.text)
			equal(s, "the warning", told.OtherSchedule, row.warns)
		})
	}
}

func TestCallWithAnotherScheduleWaitsForTheRetryDelay(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly, retryDelay: time.Minute}, failure, 0)
	waiter := s.queue(s.claim(job{cron: weekdays}))
	s.advanceTo(time.Minute)
	s.wantEvent(waiter, locktable.EventTaskClaimed)
}

// While an edit has reached only some hosts, their calls go back and forth between two runs.
func TestRunKeepsItsAttemptsWhileAnotherIsCurrent(t *testing.T) {
	s, old := newStory(t, command.Version), job{cron: nightly, startWithin: 30 * time.Minute}
	s.call(old, failure, 0)
	token := s.call(old, failure, 0)
	s.elapsed = time.Hour
	s.call(job{cron: hourly, maxAttempts: 1}, success, time.Hour)

	skipped := s.reject(old)
	equal(s, "the number of attempts", skipped.Attempts, 2)
	equal(s, "their limit", skipped.MaxAttempts, 0)
	equal(s, "the fencing token", skipped.Token, token)
	equal(s, "the request to skip a late first run", skipped.NewSchedule, false)
}

func TestCallForRunThatHasEndedDoesNotWaitForAnother(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, success, 0)
	s.elapsed = time.Hour
	s.begin(job{cron: hourly})

	a := s.claim(job{cron: nightly})
	a.Wait = -1
	equal(s, "the status", s.require(command.FromClaimTask(a), locktable.NotClaimable).Task.Status, task.Done)
}

func TestRunsThatEndAtTheSameTimeAreDifferentRuns(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, failure, 0)
	s.elapsed = 23 * time.Hour
	s.call(job{cron: hourly}, success, 23*time.Hour)

	s.wantOutcome(0, task.RunOpen)
	s.wantOutcome(23*time.Hour, task.RunSucceeded)
}

func TestSuccessForgetsTheEarlierDeadlinesOfASchedule(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly, startWithin: time.Hour}, failure, 0)
	s.call(job{cron: nightly, startWithin: 2 * time.Hour}, success, 0)

	schedules := s.report().Schedules
	equal(s, "the number of schedules", len(schedules), 1)
	equal(s, "start_within", schedules[0].StartWithin, 2*time.Hour)
}

func TestSchedulesAlternateOnceHostsHaveReturnedToBoth(t *testing.T) {
	a, b := job{cron: nightly}, job{cron: weekdays}
	laterDeadline := job{cron: weekdays, startWithin: time.Hour}
	for name, row := range map[string]struct {
		calls []job // after the first, which has the schedule a
		want  bool
	}{
		"an edit":                   {[]job{b}, false},
		"a rollback":                {[]job{b, a}, false},
		"hosts that disagree":       {[]job{b, a, b}, true},
		"deadlines of one schedule": {[]job{b, a, b, laterDeadline}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.call(a, success, 0)
			for _, j := range row.calls {
				s.elapsed += time.Minute
				s.reject(j)
			}

			latest := s.report().Schedules
			equal(s, "Alternates", latest[0].Alternates(latest[1]), row.want)
		})
	}
}
