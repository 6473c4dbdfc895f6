package task_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// These tests check which waiters stay, which are granted the task, and which must claim again.

func TestWaiterClaimsAgainWhenItsRunIsReplaced(t *testing.T) {
	j := job{cron: nightly, retryDelay: 2 * day}
	for name, replace := range map[string]func(*story){
		"a pause":   func(s *story) { s.pause(0, "") },
		"a trigger": (*story).trigger,
		"the next run is skipped": func(s *story) {
			s.elapsed = day + 2*time.Hour
			s.reject(job{cron: nightly, startWithin: time.Hour})
		},
		"the next run is settled": func(s *story) {
			s.elapsed = day
			s.settle(done, 0, locktable.Done)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.call(j, failure, 0)
			s.elapsed = time.Hour
			waiter := s.queue(s.claim(j))
			replace(s)
			s.wantEvent(waiter, locktable.EventTaskOutdated)
		})
	}
}

// If the waiter were told that the run is done, it would miss Tuesday's.
func TestCallThatWaitsDuringARequestedRetryGetsItsOwnRun(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, maxAttempts: 1}
	s.settle(retry, s.call(j, failure, 0), locktable.Done)
	retried := s.begin(j)

	s.elapsed = day
	waiter := s.queue(s.claim(j))
	s.succeed(retried)
	s.wantEvent(waiter, locktable.EventTaskOutdated)
	s.call(j, success, day)
}

func TestWaiterLeavesWhenTheRetryDuringAPauseHasFailed(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	token := s.call(j, failure, 0)
	s.pause(0, "")
	s.settle(retry, token, locktable.Done)
	retried := s.begin(j)

	waiter := s.queue(s.claim(j))
	s.fail(retried, failure)
	s.wantEvent(waiter, locktable.EventTaskOutdated)
}

func TestWindowEndsWithThePeriodEvenIfStartWithinIsLonger(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly, startWithin: 3 * time.Hour}
	first := s.begin(j)
	waiter := s.queue(s.claim(j))
	s.elapsed = time.Hour
	s.fail(first, failure)
	s.wantEvent(waiter, locktable.EventTaskOutdated)
}

// Build 1 waits for its retry delay when build 2 arrives.
func TestBuildOutdatesAWaitingBuildOnlyWhenItStarts(t *testing.T) {
	waitingBuild := func(t *testing.T) (s *story, waiter string) {
		s = newStory(t, command.Version)
		first := s.build(1)
		first.RetryDelay = int64(time.Hour)
		s.fail(s.grant(first), failure)
		return s, s.queue(s.build(1))
	}

	t.Run("it starts at once", func(t *testing.T) {
		s, waiter := waitingBuild(t)
		s.grant(s.build(2))
		s.wantEvent(waiter, locktable.EventTaskOutdated)
	})

	t.Run("it is reserved and gives up", func(t *testing.T) {
		s, waiter := waitingBuild(t)
		s.release(s.reserve(s.build(2)))
		s.advanceTo(time.Hour)
		s.wantEvent(waiter, locktable.EventTaskClaimed)
	})
}

func TestClockResetDropsTheRunThatAReservedBuildHasReplaced(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.stepClock(2 * day)
	s.call(j, failure, 2*day)
	reserved := s.reserve(s.build(1))

	s.stepClock(-2 * day)
	s.release(reserved)
	equal(s, "the scheduled time", s.report().SlotStart, 0)
}

func TestReportListsTheWaitingBuilds(t *testing.T) {
	s := newStory(t, command.Version)
	s.grant(s.build(1))
	for _, revision := range []uint64{4, 3, 4} {
		a := s.build(revision)
		a.Reserve = revision == 3
		s.queue(a)
	}

	report := s.report()
	if want := []uint64{3, 4}; !slices.Equal(report.WaitingRevisions, want) {
		t.Errorf("the waiting revisions are %v, want %v", report.WaitingRevisions, want)
	}
	equal(s, "the number of waiters that are not reserved", report.ReadyWaiters, 2)
}

// The renewal of a claim in a session changes the session. It changes the task only by what else it
// reports, which the story checks against a snapshot in progress.
func TestRenewalInASessionUpdatesTheTask(t *testing.T) {
	progress := "half"
	for name, row := range map[string]struct {
		revision uint64
		reserved bool
		renewal  *command.RenewTask
	}{
		"a progress report":             {0, false, &command.RenewTask{Progress: &progress}},
		"the start of a reserved claim": {0, true, &command.RenewTask{Start: true}},
		"the first of a revision":       {1, false, &command.RenewTask{}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			session := fmt.Sprintf("%032x", 1000)
			s.apply(command.FromOpenSession(&command.OpenSession{Id: session, Ttl: int64(time.Hour)}))

			a := s.build(row.revision)
			a.Session, a.Ttl = session, 0
			a.Reserve = row.reserved

			// The claim is sent twice, so it counts as delivered before the renewal.
			for _, a.RequestId = range []uint64{1, 2} {
				s.require(command.FromClaimTask(a), locktable.Granted)
			}

			row.renewal.Name, row.renewal.Key = taskName, a.Key
			renewed := s.require(command.FromRenewTask(row.renewal), locktable.Renewed).Task
			equal(s, "Reserved", renewed.Reserved, false)
			equal(s, "the progress", renewed.Progress, row.renewal.GetProgress())
		})
	}
}

func TestClockResetMakesAWaiterWithoutAScheduleClaimAgain(t *testing.T) {
	s := newStory(t, command.Version)
	s.stepClock(2 * day)
	s.call(job{cron: nightly, retryDelay: time.Hour}, failure, 2*day)
	waiter := s.queue(s.claim(job{}))
	s.stepClock(-2 * day)
	s.wantEvent(waiter, locktable.EventTaskOutdated)
}

// The reset misses a task without a schedule, so its first scheduled claim drops the run. That leaves
// a blank record, which the claim is about to use.
func TestFirstScheduledClaimAfterAClockResetStarts(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.stepClock(day)
	s.fail(s.grant(withoutSchedule(s.claim(j))), failure)
	s.stepClock(-day)
	s.call(j, success, 0)
}
