package task_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check that the guarantees hold for the runs and the claims from before cluster version 7,
// which identifies and records runs in another way.

func (s *story) upgrade() {
	s.Helper()
	s.require(command.FromRaise(&command.Raise{Version: command.Version}), locktable.Done)
}

func TestUpgradeRepeatsNoRunThatTheHistoryHadDropped(t *testing.T) {
	s := newStory(t, 6)
	s.limitHistory(1)
	s.call(job{cron: nightly}, success, 0)
	s.elapsed = day + time.Minute
	s.call(job{cron: hourly}, success, day)
	s.elapsed = day + time.Hour
	s.call(job{cron: hourly}, success, day+time.Hour)

	s.upgrade()
	s.call(job{cron: nightly}, success, nothing)
}

func TestUpgradeKeepsTheMissedRunsInTheHistory(t *testing.T) {
	s, j := newStory(t, 6), job{cron: nightly}
	for _, s.elapsed = range []time.Duration{0, 2 * day} {
		s.call(j, success, s.elapsed)
	}
	s.upgrade()
	s.wantOutcome(day, task.RunMissed)
}

func TestUpgradeKeepsTheRetryDelayOfAnotherSchedule(t *testing.T) {
	s, old := newStory(t, 6), job{cron: nightly, retryDelay: 2 * time.Hour}
	token := s.call(old, failure, 0)
	s.elapsed = time.Hour
	s.call(job{cron: hourly}, success, time.Hour)

	s.upgrade()
	equal(s, "the fencing token in the history", s.entry(0).Token, token)
	s.call(old, success, nothing)
	s.elapsed = 2 * time.Hour
	s.call(old, success, 0)
}

func TestUpgradeGivesWaitersTheirWindows(t *testing.T) {
	for name, row := range map[string]struct {
		startWithin, failsAt time.Duration
		want                 locktable.EventKind
	}{
		"within the period":                 {0, 50 * time.Minute, locktable.EventTaskClaimed},
		"after the period":                  {0, time.Hour, locktable.EventTaskOutdated},
		"after start_within":                {30 * time.Minute, 50 * time.Minute, locktable.EventTaskOutdated},
		"after the period, in start_within": {3 * time.Hour, time.Hour, locktable.EventTaskOutdated},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := newStory(t, 6), job{cron: hourly, startWithin: row.startWithin}
			first := s.begin(j)
			waiter := s.queue(s.claim(j))
			s.upgrade()

			s.elapsed = row.failsAt
			s.fail(first, failure)
			s.wantEvent(waiter, row.want)
		})
	}
}

func TestUpgradeDropsRunsInTheFuture(t *testing.T) {
	s, j := newStory(t, 6), job{cron: nightly}
	s.stepClock(day)
	s.call(j, success, day)
	s.stepClock(-day)

	s.upgrade()
	s.elapsed = day
	s.call(j, success, day)
}

// An upgrade keeps a future run that is not the current one, so a version without early runs can have
// one too. Its success must then cover the times before it, as it did in that version's release (S14).
func TestSuccessOfAFutureRunCoversEarlierTimesOnlyBelowVersion12(t *testing.T) {
	for version, wantOverdue := range map[uint32]bool{11: false, 12: true} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			s := newStory(t, 6)
			var token uint64
			s.whileAhead(day, func() { token = s.call(job{cron: nightly}, failure, day) })
			s.call(job{cron: hourly}, success, 0)
			s.require(command.FromRaise(&command.Raise{Version: version}), locktable.Done)

			s.settle(done, token, locktable.Done)

			s.advanceTo(3 * time.Hour)
			s.wantOverdue(wantOverdue)
		})
	}
}

func TestUpgradeStopsCountingASkipAsAnAttempt(t *testing.T) {
	s := newStory(t, 6)
	s.call(job{cron: nightly}, tooLate, 0)
	s.upgrade()

	equal(s, "the number of attempts", s.report().Attempts, 0)
	s.wantOutcome(0, task.RunSkipped)
	s.settle(done, 0, locktable.Done) // a run that has had an attempt would need its fencing token
}

func TestUpgradeAndEditDoNotHideAMissedRun(t *testing.T) {
	s := newStory(t, 6)
	s.call(job{cron: hourly}, success, 0)
	s.elapsed = day
	s.call(job{cron: nightly}, failure, day)
	s.wantOverdue(true)
	s.upgrade()
	s.wantOverdue(true)
}

// The history of version 6 has no fencing tokens, and nor has a run without an attempt. That must
// not make a verdict on the one count for the other (T8).
func TestVerdictAfterUpgradeLeavesAnEarlierUnknownRunAlone(t *testing.T) {
	s, j := newStory(t, 6), job{cron: nightly, atMostOnce: true}
	s.release(s.begin(j))
	s.elapsed = day
	s.call(j, success, day)
	s.upgrade()
	s.wantOutcome(0, task.RunUnknown)

	s.elapsed = 2 * day
	s.settle(done, 0, locktable.Done)
	s.wantOutcome(2*day, task.RunSucceeded)
	s.wantOutcome(0, task.RunUnknown)
}
