package task_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check that the restore of a backup repeats no work that must not repeat.

var (
	payout = job{cron: nightly, atMostOnce: true}
	digest = job{cron: nightly, maxAttempts: 1}
)

// restoreAfter backs up the table, and restores it after an outage. It reports whether the restore lists
// the task.
func (s *story) restoreAfter(outage time.Duration) (isListed bool) {
	s.Helper()
	s.table = s.restore()
	backedUp := s.wall()
	s.ahead += outage

	nextEpoch := locktable.EpochOf(s.table.Stats().LastToken) + 1 // a second restore at version 11 requires it
	if _, err := s.table.RaiseTokensAfterRestore(s.wall(), nextEpoch); err != nil {
		s.Fatal(err)
	}
	names := s.table.LoseUnrecordedAttempts(func(spec task.Spec) (start, end int64, ok bool) {
		start, end = s.period(spec.Cron)
		return start, end, true
	})
	wall, _ := s.table.Calendar(s.table.Now())
	equal(s, "the wall clock", wall, backedUp.UnixNano())

	s.snapshot = snapshotOf(s.table)
	s.stepClock(0) // the first leader's reading
	return slices.Contains(names, taskName)
}

// atBothVersions runs a story at the newest cluster version, and at the lowest that a restore leaves.
func atBothVersions(t *testing.T, name string, tell func(*story)) {
	t.Run(name, func(t *testing.T) { tell(newStory(t, command.Version)) })
	t.Run(name+" at version 11", func(t *testing.T) { tell(newStory(t, 11)) })
}

// In each row, Monday's backup is restored on Wednesday at noon.
func TestRestoreEndsTheLatestRunOfAJobThatMustNotRepeat(t *testing.T) {
	for name, row := range map[string]struct {
		job  job
		want task.Outcome
	}{
		"at most once":             {payout, task.RunUnknown},
		"one attempt":              {digest, task.RunFailed},
		"at most once, in 1 try":   {job{cron: nightly, atMostOnce: true, maxAttempts: 1}, task.RunUnknown},
		"with an interval of 20 h": {job{cron: nightly, maxAttempts: 1, atLeast: 20 * time.Hour}, task.RunFailed},
	} {
		atBothVersions(t, name, func(s *story) {
			s.call(row.job, success, 0)
			s.advanceTo(21 * time.Hour)

			equal(s, "whether the task is listed", s.restoreAfter(39*time.Hour), true)

			s.call(row.job, success, nothing)
			s.wantOutcome(day, task.RunMissed)
			s.wantOutcome(2*day, row.want)
			s.wantFindings(diagnostics.TaskOverdue, diagnostics.TaskFailed)
			equal(s, "the start of the first attempt", s.entry(2*day).FirstStarted, at(2*day))
			if text := s.entry(2 * day).Text; !strings.Contains(text, "restored") {
				s.Errorf("the error is %q, and does not name the restore", text)
			}

			s.elapsed += 12 * time.Hour
			s.call(row.job, success, 3*day)
		})
	}
}

// The backup has a failed attempt of Monday's run, and then a call that could not start another.
func TestRestoreRecordsAnAttemptOfItsOwn(t *testing.T) {
	atBothVersions(t, "at most once", func(s *story) {
		failed := s.begin(payout)
		s.elapsed = time.Minute
		finish := &command.FinishTask{Name: taskName, Key: failed.key, Text: failure, Output: "disk full", Failed: true}
		s.require(command.FromFinishTask(finish), locktable.Finished)
		s.elapsed = time.Hour
		s.cannotStart(payout)

		s.restoreAfter(time.Hour)

		report, entry := s.report(), s.entry(0)
		equal(s, "the attempts of the task", report.Attempts, 2)
		equal(s, "the error of the task", report.Text, entry.Text)
		equal(s, "the output of the task", report.Output, "")
		equal(s, "the start of the attempt", report.Since, s.table.Now())
		equal(s, "the end of the attempt", report.Ended, s.table.Now())
		equal(s, "the owner in the history", entry.Owner, "")
		equal(s, "the duration in the history", entry.Duration, 0)
		equal(s, "why the run could not start", entry.CannotStart, "")
	})
}

func TestRunThatARestoreHasEndedCanBeSettled(t *testing.T) {
	for verdict, want := range map[command.TaskVerdict]time.Duration{done: nothing, retry: day} {
		atBothVersions(t, verdict.String(), func(s *story) {
			last := s.call(payout, success, 0)
			s.restoreAfter(day + time.Hour)

			token := s.entry(day).Token
			if token < last+1<<38 {
				s.Errorf("the fencing token %d lacks the restore's lead over %d", token, last)
			}
			s.settle(verdict, token, locktable.Done)
			s.call(payout, success, want)
		})
	}
}

func TestRestoreLeavesOtherRunsAlone(t *testing.T) {
	for name, row := range map[string]struct {
		before func(*story)
		outage time.Duration
		want   time.Duration // the run that the next call gets
	}{
		"the job may repeat": {func(s *story) { s.call(job{cron: nightly, maxAttempts: 2}, success, 0) }, day, day},
		"the run is over":    {func(s *story) { s.call(payout, success, 0) }, time.Hour, nothing},
		"it had no attempt":  {func(s *story) { s.cannotStart(payout) }, time.Hour, 0},
		"the job is paused": {func(s *story) {
			s.call(payout, success, 0)
			s.pause(0, "")
		}, day, nothing},
	} {
		atBothVersions(t, name, func(s *story) {
			row.before(s)
			equal(s, "whether the task is listed", s.restoreAfter(row.outage), false)
			s.call(payout, success, row.want)
		})
	}
}

func TestRestoreEndsARequestedRun(t *testing.T) {
	for name, row := range map[string]struct {
		request   func(s *story, failed uint64)
		scheduled time.Duration
	}{
		"a retry":      {func(s *story, failed uint64) { s.settle(retry, failed, locktable.Done) }, 0},
		"a manual run": {func(s *story, _ uint64) { s.trigger() }, time.Hour},
	} {
		atBothVersions(t, name, func(s *story) {
			failed := s.call(digest, failure, 0)
			s.elapsed = time.Hour
			row.request(s, failed)

			s.restoreAfter(day)

			s.call(digest, success, nothing)
			s.wantOutcome(row.scheduled, task.RunFailed)
			s.wantOutcome(day, task.RunFailed)
			equal(s, "whether a run is requested", s.report().Requested, false)
			// A verdict names its run by the fencing token.
			equal(s, "whether the runs share a fencing token", s.entry(row.scheduled).Token == s.entry(day).Token, false)
		})
	}
}

// With a keep of 0, the end of the requested run alone would let the record expire.
func TestRestoreKeepsTheRecordForTheLatestRunAfterARequestedOne(t *testing.T) {
	atBothVersions(t, "one attempt", func(s *story) {
		s.keep = 0
		s.call(digest, success, 0)
		s.elapsed = time.Hour
		s.trigger()
		s.advanceTo(day + time.Hour)

		equal(s, "whether the task is listed", s.restoreAfter(time.Hour), true)

		s.call(digest, success, nothing)
		s.wantOutcome(day, task.RunFailed)
	})
}

func TestRestoreEndsTheLatestRunWhileAnOlderOneIsRunning(t *testing.T) {
	atBothVersions(t, "at most once", func(s *story) {
		older := s.begin(payout)

		equal(s, "whether the task is listed", s.restoreAfter(day), true)

		s.succeed(older)
		s.call(payout, success, nothing)
		s.settle(retry, s.entry(day).Token, locktable.Done)
		s.call(payout, success, day)
	})
}

// A full history drops runs, so it must not be the only record of the run that the restore has ended.
func TestRestoreProtectsTheLatestRunWithoutTheHistory(t *testing.T) {
	atBothVersions(t, "at most once", func(s *story) {
		s.fillHistory()
		older := s.begin(payout)
		s.restoreAfter(day)
		equal(s, "the length of the history", len(s.report().PastRuns()), 0)

		s.succeed(older)

		equal(s, "the status of the latest run", s.reject(payout).Status, task.Unknown)
	})
}

// The limit of the newest attempt is 1, but the lost attempt is the second one of its run.
func TestRestoreEndsARunThatHasHadMoreAttemptsThanTheLimit(t *testing.T) {
	atBothVersions(t, "one attempt", func(s *story) {
		s.call(job{cron: nightly}, failure, 0)
		s.elapsed = time.Hour
		s.trigger()
		s.call(digest, failure, time.Hour)

		s.restoreAfter(time.Hour)

		s.wantOutcome(0, task.RunFailed)
	})
}

func TestRestoreLeavesAManualRunToTheAttemptThatItShares(t *testing.T) {
	atBothVersions(t, "at most once", func(s *story) {
		shared := s.reserve(s.claim(payout))
		s.elapsed = time.Second
		s.trigger()

		equal(s, "whether the task is listed", s.restoreAfter(time.Hour), false)

		s.succeed(shared)
		s.wantOutcome(time.Second, task.RunSucceeded)
	})
}

func TestRestoreEndsAManualRunThatCameTooLateToShareAnAttempt(t *testing.T) {
	atBothVersions(t, "at most once", func(s *story) {
		shared := s.reserve(s.claim(payout))
		s.elapsed = time.Second
		s.trigger()
		s.startWork(shared, locktable.Renewed)
		s.elapsed = time.Minute
		s.trigger()

		s.restoreAfter(time.Hour)

		s.succeed(shared)
		s.call(payout, success, nothing)
		s.wantOutcome(time.Minute, task.RunUnknown)
	})
}

func TestRestoreCountsAClaimAsStarted(t *testing.T) {
	for name, prepare := range map[string]func(*command.ClaimTask){
		"a reserved claim":     func(claim *command.ClaimTask) { claim.Reserve = true },
		"an undelivered claim": func(claim *command.ClaimTask) { claim.RequestId = 7 },
	} {
		atBothVersions(t, name, func(s *story) {
			claim := s.claim(payout)
			prepare(claim)
			s.require(command.FromClaimTask(claim), locktable.Granted)

			s.restoreAfter(time.Minute)

			s.advanceTo(time.Hour)
			s.call(payout, success, nothing)
			s.wantOutcome(0, task.RunUnknown)
		})
	}
}

func TestRestoreEndsAnOpenTaskWithoutASchedule(t *testing.T) {
	atBothVersions(t, "at most once", func(s *story) {
		migration := job{atMostOnce: true, retryDelay: time.Hour}
		s.fail(s.begin(migration), failure)
		s.queue(s.claim(migration))

		equal(s, "whether the task is listed", s.restoreAfter(day), true)

		s.advanceTo(2 * time.Hour)
		info := s.reject(migration)
		equal(s, "the status", info.Status, task.Unknown)
		equal(s, "the number of waiters", info.Waiters, 0)
		s.settle(retry, info.Token, locktable.Done)
		s.begin(migration)
	})
}

func TestSecondRestoreProtectsAJobToo(t *testing.T) {
	atBothVersions(t, "one attempt", func(s *story) {
		s.call(digest, success, 0)
		s.restoreAfter(day)

		equal(s, "whether the task is listed", s.restoreAfter(day), true)
		s.call(digest, success, nothing)
	})
}

// Whatever the hosts and operators have done, the restored table is valid, and starts no attempt of the
// present run.
func TestRestoreOfAnyStateRepeatsNothing(t *testing.T) {
	features := []feature{waiters, reservations, longRuns, atLeast, edits, operators, pauses, triggers, clockSteps, busyLocks}
	protected := 0
	eachSeed(t, func(seed uint64) error {
		w := newWorld(seed, features)
		w.job.atMostOnce = true
		w.hosts = [...]job{w.job, w.job, w.job}
		w.afterTick = func() {
			if w.oracle.attempt.latest != nil && w.chance(10) {
				protected += w.checkRestore()
			}
		}
		return w.simulate()
	})
	requireCases(t, 50, map[string]int{"restores that ended a run": protected})
}

// checkRestore restores a copy of the table, and returns the number of tasks that the restore lists.
func (w *world) checkRestore() int {
	table, err := locktable.Restore(bytes.NewReader(snapshotOf(w.table)))
	if err != nil {
		panic(err)
	}

	now := w.oracle.wall.Add(pick(w.rand, time.Minute, 5*time.Hour, 3*day))
	start, end := w.oracle.calls.job.period(now)
	names := table.LoseUnrecordedAttempts(func(task.Spec) (int64, int64, bool) {
		return start.UnixNano(), end.UnixNano(), true
	})
	if err := table.CheckInvariants(); err != nil {
		w.oracle.fail("the restored table is invalid: %v", err)
	}

	claim := w.claimOf(w.oracle.calls.job)
	claim.SlotStart = start.UnixNano()
	claim.SlotEnd = end.UnixNano()
	later := table.Now().Add(2 * tick) // the claim of a running attempt has then expired
	outcomes, events := table.Apply(later, []*command.Command{
		command.FromCalendar(&command.Calendar{At: now.UnixNano(), Force: true}), command.FromClaimTask(claim),
	})
	isGrant := func(event locktable.Event) bool { return event.Kind == locktable.EventTaskClaimed }
	if report, _ := w.table.TaskReport(taskName); report.AtMostOnce && slices.ContainsFunc(events, isGrant) {
		w.oracle.fail("after a restore at %s, an attempt has started: %+v", hm(now), outcomes[1].Task)
	}
	return len(names)
}
