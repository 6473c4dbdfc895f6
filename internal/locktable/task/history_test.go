package task_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check the details of the history (T8), and of the other reports about a task.

const (
	// In the stories of this file, these stand for attempts that end without a report.
	lost     = "the claim was lost"
	released = "the claimant gave up its claim without reporting an outcome"
	stopped  = "stopped by ann: it hangs"
)

// attemptWith makes an attempt of the job that ends with an error, or in one of the ways above.
func (s *story) attemptWith(j job, end string) {
	s.Helper()
	switch end {
	case lost:
		s.require(command.FromClaimTask(s.claim(j)), locktable.Granted)
		s.advanceTo(s.elapsed + time.Minute)
	case released:
		s.release(s.begin(j))
	case stopped:
		s.begin(j)
		s.require(command.FromControlTask(&command.ControlTask{
			Name: taskName, Action: command.TaskControl_CONTROL_STOP, Token: s.report().Token, Now: true,
			Owner: "ann", Reason: "it hangs",
		}), locktable.Done)
	default:
		s.fail(s.begin(j), end)
	}
}

func TestSuccessKeepsTheLastErrorOfItsRun(t *testing.T) {
	for name, row := range map[string]struct {
		ends          []string
		wantLastError string // before the success
		wantEarlier   string // after it
	}{
		"three errors":                  {[]string{"first", "second", "third"}, "third", "third"},
		"an error without a text":       {[]string{"first", ""}, "", "first"},
		"an error and a lost claim":     {[]string{"first", lost}, lost, "first"},
		"an error and a released claim": {[]string{"first", released}, released, "first"},
		"an error and a stop":           {[]string{"first", stopped}, stopped, "first"},
		"a lost claim and a stop":       {[]string{lost, stopped}, stopped, stopped},
		"only a stop":                   {[]string{stopped}, stopped, stopped},
		"only a lost claim":             {[]string{lost}, "", lost},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := newStory(t, command.Version), job{cron: nightly}
			for _, end := range row.ends {
				s.attemptWith(j, end)
			}
			equal(s, "the last error", s.report().LastError(), row.wantLastError)

			s.call(j, success, 0)
			equal(s, "the result", s.entry(0).Text, success)
			equal(s, "the earlier error", s.entry(0).EarlierError, row.wantEarlier)
		})
	}
}

// Version 12 records no stops, so to it such a text is a claimant's error like any other (S14).
func TestErrorThatReadsLikeAStopIsKeptAtVersion12(t *testing.T) {
	s, j := newStory(t, 12), job{cron: nightly}
	s.fail(s.begin(j), "first")
	s.fail(s.begin(j), stopped)
	s.call(j, success, 0)
	equal(s, "the earlier error", s.entry(0).EarlierError, stopped)
}

func TestHistoryShowsAVerdictAtVersion6(t *testing.T) {
	for verdict, want := range map[command.TaskVerdict]task.Outcome{done: task.RunSucceeded, retry: task.RunOpen} {
		s := newStory(t, 6)
		token := s.call(job{cron: nightly, maxAttempts: 1}, failure, 0)
		s.settle(verdict, token, locktable.Done)

		entry := s.report().Runs()[0]
		equal(s, "the outcome", entry.Outcome, want)
		equal(s, "the number of attempts", entry.Attempts, 1)
	}
}

func TestLastErrorIsOfTheCurrentRunAndInFull(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.attemptWith(j, lost)

	s.elapsed = day
	long := strings.Repeat("e", 300) // the history shortens it
	s.attemptWith(j, long)
	equal(s, "the last error", s.report().LastError(), long)
}

func TestSkipGoesBeforeALostClaimAsTheLastError(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.attemptWith(j, lost)
	s.call(j, tooLate, 0)
	equal(s, "the last error", s.report().LastError(), tooLate)
}

func TestOutputIsThatOfTheLatestAttempt(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	report := &command.FinishTask{Name: taskName, Key: s.begin(j).key, Failed: true, Output: "no space left"}
	s.require(command.FromFinishTask(report), locktable.Finished)

	s.release(s.reserve(s.claim(j)))
	equal(s, "the output after a claim that did no work", s.report().Output, "no space left")
	s.attemptWith(j, lost)
	equal(s, "the output after a lost attempt", s.report().Output, "")

	report.Key = s.begin(j).key
	s.require(command.FromFinishTask(report), locktable.Finished)
	s.call(j, success, 0)
	equal(s, "the output after a success", s.report().Output, "")
}

func TestOnlyASuccessOfAScheduledRunCanReportASkip(t *testing.T) {
	t.Run("a failure", func(t *testing.T) {
		s := newStory(t, command.Version)
		s.attemptWith(job{cron: nightly, maxAttempts: 1}, tooLate)
		equal(s, "the status", s.report().Status, task.Failed)
		equal(s, "Skipped", s.report().Skipped(), false)
	})

	t.Run("a task without a schedule", func(t *testing.T) {
		s := newStory(t, command.Version)
		s.apply(command.FromFinishTask(&command.FinishTask{Name: taskName, Key: s.begin(job{}).key, Text: tooLate}))
		equal(s, "the number of attempts", s.report().Attempts, 1)
		equal(s, "Skipped", s.report().Skipped(), false)
	})
}

func TestHistoryDescribesTheRunningAttempt(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.elapsed = time.Minute
	s.call(j, failure, 0)

	s.elapsed = 10 * time.Minute
	second := s.claim(j)
	second.Owner = "other host"
	token := s.grant(second).token
	s.advanceTo(130 * time.Minute)

	running := s.report().Runs()[0]
	running.BlockedUntil = 0 // the run of 01:00 shows its effect
	equal(s, "the running attempt", running, task.Run{
		Outcome:      task.RunRunning,
		Attempts:     2,
		SlotStart:    at(0),
		SlotEnd:      at(time.Hour),
		Owner:        "other host",
		FirstStarted: at(time.Minute),
		Started:      at(10 * time.Minute),
		Duration:     2 * time.Hour,
		Token:        token,
		EarlierError: failure,
	})
	s.wantOutcome(time.Hour, task.RunSkipped)
}

func TestHistoryHasTheTimesThatALongManualRunHeldBack(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	s.call(j, success, 0)
	s.elapsed = 30 * time.Minute
	s.trigger()
	manual := s.begin(j)
	s.elapsed = 130 * time.Minute
	s.succeed(manual)
	s.wantOutcome(time.Hour, task.RunSkipped)
}

func TestRetryDoesNotShortenAFullHistory(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly}
	for hour := range time.Duration(30) {
		s.elapsed = hour * time.Hour
		s.call(j, failure, s.elapsed)
	}
	s.call(j, success, s.elapsed)
	equal(s, "the number of runs", len(s.report().Runs()), 30)
}

// An unknown outcome keeps midnight's run in the history for longer than the one after it.
func TestRunThatTheHistoryHasDroppedDoesNotCountAsMissed(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: hourly, atMostOnce: true}
	s.limitHistory(2)
	s.attemptWith(j, released)
	for _, s.elapsed = range []time.Duration{time.Hour, 2 * time.Hour} {
		s.call(j, success, s.elapsed)
	}

	var got []task.Outcome
	for _, run := range diagnostics.NewTaskClock(s.wall()).History(s.report()) {
		got = append(got, run.Outcome)
	}
	if want := []task.Outcome{task.RunSucceeded, task.RunUnknown}; !slices.Equal(got, want) {
		t.Errorf("the outcomes are %v, want %v", got, want)
	}
}

func TestReportSaysHowLongATaskHasBeenRunningOrIdle(t *testing.T) {
	s := newStory(t, command.Version)
	a := s.claim(job{retryDelay: time.Hour})
	s.require(command.FromClaimTask(a), locktable.Granted)

	s.advanceTo(20 * time.Second)
	report := s.report()
	equal(s, "RunningFor", report.RunningFor, 20*time.Second)
	equal(s, "ExpiresIn", report.ExpiresIn, 40*time.Second)
	equal(s, "IdleSince", report.IdleSince, 0)

	s.fail(attempt{key: a.Key}, failure)
	equal(s, "IdleSince", s.report().IdleSince, at(time.Hour+20*time.Second))
}

func TestTaskIsListedAsRetryingFromItsFirstFailureToItsEnd(t *testing.T) {
	s := newStory(t, command.Version)
	isListed := func() bool { return len(s.table.TaskReports(task.Retrying, "", "", 1)) > 0 }

	first := s.begin(job{})
	equal(s, "the listing during the first attempt", isListed(), false)
	s.fail(first, failure)
	equal(s, "the listing after its failure", isListed(), true)
	second := s.begin(job{})
	equal(s, "the listing during the second attempt", isListed(), true)
	s.succeed(second)
	equal(s, "the listing after its success", isListed(), false)
}

func TestTaskIsNotIdleWithoutAWallClock(t *testing.T) {
	table := locktable.New(locktable.DefaultSettings())
	key := strings.Repeat("k", locktable.KeyLen)
	table.Apply(0, []*command.Command{
		command.FromRaise(&command.Raise{Version: command.Version}),
		command.FromClaimTask(&command.ClaimTask{Name: taskName, Key: key, Ttl: int64(time.Minute)}),
	})
	table.Apply(locktable.Time(time.Minute), nil) // the claim expires
	table.Apply(locktable.Time(time.Hour), nil)

	if report, found := table.TaskReport(taskName); !found || report.IdleSince != 0 {
		t.Errorf("the report is %+v, want a task whose IdleSince is 0", report)
	}
}

func TestHistoryOmitsAnAttemptWhoseTimeAClockResetHasUndone(t *testing.T) {
	s := newStory(t, command.Version)
	s.stepClock(2 * day)
	s.begin(job{cron: nightly})
	s.stepClock(-2 * day)
	equal(s, "the number of runs", len(s.report().Runs()), 0)
}
