package task_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check what a step back of the wall clock keeps, and what an early run counts for.

// whileAhead calls act while the wall clock is ahead, and then corrects the clock.
func (s *story) whileAhead(ahead time.Duration, act func()) {
	s.Helper()
	s.stepClock(ahead)
	act()
	s.stepClock(-ahead)
}

// In each row, something happens to Tuesday's run at 23:00 on Monday, when the clock is two hours ahead.
func TestStepBackUndoesOnlyWhatTheWrongClockHasCaused(t *testing.T) {
	lenient := job{cron: nightly, maxAttempts: 1}
	punctual := job{cron: nightly, startWithin: 30 * time.Minute}

	for name, row := range map[string]struct {
		act       func(*story)
		isListed  bool          // in the history, after the correction
		onTuesday time.Duration // the run that a call gets at midnight
	}{
		"it has succeeded":    {func(s *story) { s.call(lenient, success, day) }, true, nothing},
		"it has failed":       {func(s *story) { s.call(lenient, failure, day) }, true, nothing},
		"it can be retried":   {func(s *story) { s.call(job{cron: nightly}, failure, day) }, true, day},
		"it was done by hand": {func(s *story) { s.settle(done, 0, locktable.Done) }, true, nothing},
		"it is requested":     {func(s *story) { s.settle(retry, 0, locktable.Done) }, true, day},
		"its lock was busy":   {func(s *story) { s.cannotStart(lenient) }, false, day},
		"it was skipped":      {func(s *story) { s.reject(punctual) }, false, day},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.call(lenient, success, 0)
			s.elapsed = 23 * time.Hour

			s.whileAhead(2*time.Hour, func() { row.act(s) })

			equal(s, "whether the history has Tuesday's run", len(s.report().Runs()) == 2, row.isListed)
			s.elapsed = day
			s.call(job{cron: nightly}, success, row.onTuesday)
		})
	}
}

// The history can drop a run at any time, so the task itself must remember the run too.
func TestStepBackKeepsTheCurrentRunIfItHadWork(t *testing.T) {
	j := job{cron: nightly, startWithin: 90 * time.Minute}
	for name, act := range map[string]func(*story){
		"it was done by hand": func(s *story) {
			s.cannotStart(j)
			s.settle(done, 0, locktable.Done)
		},
		"it was done by hand, and has left the history": func(s *story) {
			s.cannotStart(j)
			s.settle(done, 0, locktable.Done)
			s.fillHistory()
		},
		"it was skipped after a failure": func(s *story) {
			s.call(j, failure, day)
			s.elapsed += 40 * time.Minute
			s.reject(j)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.elapsed = 23 * time.Hour

			s.whileAhead(2*time.Hour, func() { act(s) })

			equal(s, "the time of the current run", s.report().SlotStart, at(day))
		})
	}
}

func TestReadingThatIsBehindIsNoStepBack(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.begin(j)
	s.queue(s.claim(j))

	s.require(command.FromCalendar(&command.Calendar{At: at(-time.Second)}), locktable.Done)

	equal(s, "the number of waiters", s.report().Waiters, 1)
}

func TestStepBackKeepsRunsOfTheNext24Hours(t *testing.T) {
	for name, row := range map[string]struct {
		version   uint32
		corrected time.Duration // the time to which the clock goes back
		want      time.Duration // the run that a call gets on Wednesday
	}{
		"a second ahead":      {command.Version, 2*day - time.Second, nothing},
		"24 hours ahead":      {command.Version, day, nothing},
		"over 24 hours ahead": {command.Version, day - 1, 2 * day},
		"version 11":          {11, 2*day - time.Second, 2 * day},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := newStory(t, row.version), job{cron: nightly}
			s.elapsed = row.corrected
			s.whileAhead(2*day-row.corrected, func() { s.call(j, success, 2*day) })

			s.elapsed = 2 * day
			s.call(j, success, row.want)
		})
	}
}

func TestStepBackIntoTheWindowUndoesASkip(t *testing.T) {
	for corrected, want := range map[time.Duration]time.Duration{29 * time.Minute: 0, 31 * time.Minute: nothing} {
		s, j := newStory(t, command.Version), job{cron: nightly, startWithin: 30 * time.Minute}
		s.elapsed = corrected
		s.whileAhead(time.Hour, func() { s.reject(j) })

		s.call(job{cron: nightly, startWithin: time.Hour}, success, want)
	}
}

func TestStepBackUndoesASkipAfterAVerdictToRetry(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, startWithin: 30 * time.Minute}
	s.call(j, success, 0)
	s.elapsed = 23 * time.Hour
	s.whileAhead(2*time.Hour, func() {
		s.settle(retry, 0, locktable.Done)
		s.pause(0, "") // withdraws the request
		s.resume()
	})
	s.whileAhead(2*time.Hour, func() { s.reject(j) })

	s.elapsed = day
	s.call(j, success, day)
}

func TestReservedClaimForAFutureTimeLosesItsWindow(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.elapsed = 23 * time.Hour
	var reserved attempt
	s.whileAhead(2*time.Hour, func() { reserved = s.reserve(s.claim(j)) })

	s.elapsed += time.Minute
	s.startWork(reserved, locktable.NotClaimant)

	s.elapsed = day
	s.call(j, success, day)
}

func TestPauseAppliesAgainOnlyIfTheWrongClockHadEndedIt(t *testing.T) {
	for name, row := range map[string]struct {
		version uint32
		act     func(*story)
		want    time.Duration
	}{
		"the clock ended it":                {command.Version, func(*story) {}, nothing},
		"another followed it":               {command.Version, func(s *story) { s.pause(time.Minute, "") }, nothing},
		"another followed it in version 13": {13, func(s *story) { s.pause(time.Minute, "") }, time.Hour},
		"version 11":                        {11, func(*story) {}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := newStory(t, row.version), job{cron: hourly}
			s.call(j, success, 0)
			s.pause(90*time.Minute, "")
			s.elapsed = time.Minute
			s.whileAhead(2*time.Hour, func() { row.act(s) })

			s.elapsed = time.Hour
			s.call(j, success, row.want)
		})
	}
}

func TestStepBackKeepsTheEndOfAPauseThatStillApplies(t *testing.T) {
	for _, version := range []uint32{11, command.Version} {
		s := newStory(t, version)
		s.call(job{cron: hourly}, success, 0)
		s.pause(day, "")
		s.whileAhead(2*time.Hour, func() {})

		equal(s, "the end of the pause", s.report().PausedUntil(), at(day))
	}
}

func TestStepBackInVersion13DoesNotReviveAPauseThatAnotherHasFollowed(t *testing.T) {
	s := newStory(t, 13)
	s.call(job{cron: hourly}, success, 0)
	s.pause(90*time.Minute, "")
	s.whileAhead(2*time.Hour, func() { s.pause(time.Minute, "") })

	equal(s, "the end of the first pause", s.report().Pauses[0].Until, at(0))
}

func TestStepBackKeepsARequestThatAPauseHasWithdrawnInTheHistory(t *testing.T) {
	for name, request := range map[string]func(*story){
		"a retry":   func(s *story) { s.settle(retry, 0, locktable.Done) },
		"a trigger": (*story).trigger,
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.call(job{cron: nightly}, success, 0)
			s.elapsed = 23 * time.Hour
			s.whileAhead(2*time.Hour, func() {
				request(s)
				s.pause(0, "")
			})

			equal(s, "the number of runs in the history", len(s.report().Runs()), 2)
		})
	}
}

func TestStepBackDoesNotUndoAResume(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.call(j, success, 0)
	s.pause(day, "")
	s.elapsed = time.Minute
	s.whileAhead(2*time.Hour, s.resume)

	s.elapsed = time.Hour
	s.call(j, success, time.Hour)
}

// earlyAtThree returns an hourly job whose run of 03:00 has succeeded at 00:10, like the run of midnight.
func earlyAtThree(t *testing.T, keep time.Duration) (*story, job) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.keep = keep
	s.call(j, success, 0)
	s.elapsed = 10 * time.Minute
	s.whileAhead(3*time.Hour, func() { s.call(j, success, 3*time.Hour) })
	return s, j
}

// runHourly requires that the job runs at 01:00 and 02:00, and at 04:00 but not at 03:00.
func (s *story) runHourly(j job) {
	s.Helper()
	for hour, want := range []time.Duration{time.Hour, 2 * time.Hour, nothing, 4 * time.Hour} {
		s.advanceTo(time.Duration(hour+1) * time.Hour)
		s.call(j, success, want)
	}
}

func TestEarlyRunKeepsItsRecordAlive(t *testing.T) {
	s, j := earlyAtThree(t, 0)
	s.runHourly(j)
}

func TestEarlyRunThatLeavesTheHistoryBlocksNoEarlierRun(t *testing.T) {
	s, j := earlyAtThree(t, -1)
	s.limitHistory(1)
	s.runHourly(j)
}

func TestEarlyRunLeavesTheTaskClaimable(t *testing.T) {
	s, _ := earlyAtThree(t, -1)
	s.advanceTo(time.Hour)

	if wait := s.report().ClaimableAt.Sub(s.table.Now()); wait > 0 {
		t.Errorf("the run of 01:00 is due, but the task is claimable only in %v", wait)
	}
}

func TestEarlyRunDismissesNoWaiter(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.whileAhead(3*time.Hour, func() { s.begin(j) })

	s.queue(s.claim(j))
	s.queue(s.claim(j))

	equal(s, "the number of waiters", s.report().Waiters, 2)
}

func TestEarlySuccessIsNeitherOverdueNorDueAtItsTime(t *testing.T) {
	s, j := earlyAtThree(t, -1)
	s.elapsed = 2 * time.Hour
	s.call(j, success, 2*time.Hour)

	next, _ := diagnostics.NewTaskClock(s.wall()).NextRun(s.report())
	equal(s, "the next run", next.UnixNano(), at(4*time.Hour))
	s.advanceTo(4*time.Hour + 30*time.Minute)
	s.wantOverdue(false)
	s.advanceTo(5 * time.Hour)
	s.wantOverdue(true)
}

// In each row, the run of 03:00 succeeds at about 00:10, and the run of 01:00 is missed.
func TestEarlySuccessCoversNoOtherRun(t *testing.T) {
	j := job{cron: hourly}
	for name, act := range map[string]func(*story){
		"it succeeds before the correction": func(s *story) {
			s.whileAhead(3*time.Hour, func() { s.call(j, success, 3*time.Hour) })
		},
		"it succeeds after the correction": func(s *story) {
			var early attempt
			s.whileAhead(3*time.Hour, func() { early = s.begin(j) })
			s.succeed(early)
		},
		"it is settled behind a later run": func(s *story) {
			var token uint64
			s.whileAhead(3*time.Hour, func() { token = s.call(j, failure, 3*time.Hour) })
			s.whileAhead(4*time.Hour, func() { s.call(j, failure, 4*time.Hour) })
			s.settle(done, token, locktable.Done)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.call(j, success, 0)
			s.elapsed = 10 * time.Minute
			act(s)

			s.advanceTo(2 * time.Hour)
			s.wantOverdue(true)

			s.elapsed = 3 * time.Hour
			s.reject(j)
			s.wantOverdue(true)
			s.wantOutcome(3*time.Hour, task.RunSucceeded)
		})
	}
}

// The run of midnight has started after the early success, and so needs its own.
func TestEarlySuccessHidesNoFailure(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.elapsed = 10 * time.Minute
	s.whileAhead(3*time.Hour, func() { s.call(j, success, 3*time.Hour) })
	s.elapsed = 20 * time.Minute
	s.call(j, failure, 0)

	s.advanceTo(time.Hour)
	s.wantOverdue(true)
}

func TestEarlySuccessDoesNotCountAsARunBeforeAnEdit(t *testing.T) {
	s, old := newStory(t, command.Version), job{cron: nightly}
	s.whileAhead(day, func() { s.call(old, success, day) })

	s.elapsed = 20*time.Hour + 10*time.Minute
	s.call(job{cron: "0 20 * * *", startWithin: time.Hour}, success, 20*time.Hour)
}

func TestManualRunIsBlockedAfterAStepBackHasDroppedTheOnlyRun(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, startWithin: time.Hour}
	s.elapsed = 2 * time.Hour
	s.reject(j)
	s.whileAhead(2*day, func() { s.reject(j) })
	s.trigger()

	s.cannotStart(j)

	equal(s, "why the manual run has not started", s.entry(2*time.Hour).CannotStart, "the lock is held")
}
