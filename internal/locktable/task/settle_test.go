package task_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check which run an operator's verdict applies to, and what it changes.

// settleWithText gives a verdict on the run of an attempt, and reports whether that has changed it.
func (s *story) settleWithText(verdict command.TaskVerdict, token uint64, text string) (changed bool) {
	s.Helper()
	v := &command.SettleTask{Name: taskName, Token: token, Verdict: verdict, Text: text, Owner: "operator"}
	s.require(command.FromSettleTask(v), locktable.Done)
	return len(s.events) > 0
}

func TestVerdictReplacesTheResultButKeepsTheError(t *testing.T) {
	for name, row := range map[string]struct {
		verdict               command.TaskVerdict
		text                  string
		wantText, wantEarlier string
	}{
		"done":              {done, "", "", failure},
		"done with a text":  {done, "by hand", "by hand", failure},
		"retry":             {retry, "", failure, ""},
		"retry with a text": {retry, "disk was full", "disk was full", failure},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.settleWithText(row.verdict, s.call(job{cron: nightly}, failure, 0), row.text)

			equal(s, "the task's text", s.report().Text, row.wantText)
			equal(s, "the text in the history", s.entry(0).Text, row.wantText)
			equal(s, "the earlier error", s.entry(0).EarlierError, row.wantEarlier)
		})
	}
}

func TestRetryOfASkippedRunDropsTheReasonForTheSkip(t *testing.T) {
	s := newStory(t, command.Version)
	s.elapsed = 2 * time.Hour
	skipped := s.reject(job{cron: nightly, startWithin: time.Hour})
	equal(s, "the caller's metadata", skipped.Metadata, "pid 7")
	equal(s, "the caller in the history", s.entry(0).Owner, "host")

	s.settle(retry, 0, locktable.Done)
	equal(s, "the text in the history", s.entry(0).Text, "")
	equal(s, "the earlier error", s.entry(0).EarlierError, "")
}

func TestVerdictThatIsSentTwiceChangesNothing(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	token := s.call(j, failure, 0)
	s.elapsed = day
	s.call(j, failure, day)
	s.elapsed = 2 * day
	s.call(j, failure, 2*day)

	equal(s, "the effect of a retry", s.settleWithText(retry, token, "why"), true)
	equal(s, "the effect of the same retry", s.settleWithText(retry, token, "why"), false)
	equal(s, "the effect of a retry without a text", s.settleWithText(retry, token, ""), false)
	equal(s, "the effect of a retry with another text", s.settleWithText(retry, token, "why not"), true)

	// Only the history has the run after this.
	equal(s, "the effect of done", s.settleWithText(done, token, ""), true)
	equal(s, "the effect of done again", s.settleWithText(done, token, ""), false)
}

// A run without an attempt has the fencing token of the run before it.
func TestFencingTokenOfASuccessNamesTheSkippedRunAfterIt(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, startWithin: time.Hour}
	token := s.call(j, success, 0)
	s.elapsed = day + 2*time.Hour
	s.reject(j)

	s.settle(done, token, locktable.Done)
	s.wantOutcome(day, task.RunSucceeded)
}

func TestFencingTokenGoesBeforeThePeriodOfAVerdict(t *testing.T) {
	s := newStory(t, command.Version)
	token := s.call(job{cron: nightly}, failure, 0)
	s.elapsed = day

	v := &command.SettleTask{Name: taskName, Token: token, Verdict: done, SlotStart: at(day), SlotEnd: at(2 * day)}
	equal(s, "the settled run", s.require(command.FromSettleTask(v), locktable.Done).Task.SlotStart, at(0))
}

func TestMissedRunCanBeSettledWhileAnAttemptIsRunning(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.call(j, success, 0)
	s.elapsed = 2 * day
	s.begin(j)

	v := &command.SettleTask{Name: taskName, Verdict: done, Earlier: true, SlotStart: at(day), SlotEnd: at(2 * day)}
	s.require(command.FromSettleTask(v), locktable.Done)
	s.wantOutcome(day, task.RunSucceeded)
	equal(s, "the time of the verdict", s.entry(day).Started, at(2*day))
	s.wantOutcome(2*day, task.RunRunning)
}

func TestRetryOfAnEarlierRunDoesNotCancelARequestForALaterOne(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, startWithin: time.Hour}
	token := s.call(j, failure, 0)
	s.elapsed = day + 2*time.Hour
	s.settle(retry, 0, locktable.Done)
	s.settle(retry, token, locktable.TaskChanged)
	s.call(j, success, day)
}

func TestRetryOfTheDueRunGoesBeforeARequestedRetry(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	token := s.call(j, failure, 0)
	s.elapsed = day
	s.call(j, failure, day)
	s.settle(retry, token, locktable.Done)
	s.call(j, success, day)
	s.call(j, success, 0)
}

func TestMinimumIntervalDoesNotDelayARetry(t *testing.T) {
	t.Run("that an operator has asked for", func(t *testing.T) {
		s, j := newStory(t, command.Version), job{atLeast: time.Hour, maxAttempts: 1}
		first := s.begin(j)
		s.fail(first, failure)
		s.settle(retry, first.token, locktable.Done)
		s.begin(j)
	})

	t.Run("after the run of another schedule", func(t *testing.T) {
		s, old := newStory(t, command.Version), job{cron: nightly, atLeast: time.Hour}
		s.call(old, failure, 0)
		s.elapsed = time.Hour
		s.call(job{cron: hourly, atLeast: time.Hour}, success, time.Hour)
		s.call(old, success, 0)
	})
}

// crowdOutHistory lets another task take all the space for past runs.
func (s *story) crowdOutHistory() {
	s.Helper()
	s.limitHistory(1)
	other := s.build(1)
	other.Name = "another task"
	s.require(command.FromClaimTask(other), locktable.Granted)
	s.require(command.FromFinishTask(&command.FinishTask{Name: other.Name, Key: other.Key}), locktable.Finished)
	equal(s, "the number of past runs", len(s.report().PastRuns()), 0)
}

func TestRunThatTheHistoryHasDroppedCanBeRetried(t *testing.T) {
	for name, version := range map[string]uint32{"version 6": 6, "newest version": command.Version} {
		t.Run(name, func(t *testing.T) {
			s, j := newStory(t, version), job{cron: nightly, maxAttempts: 1}
			token := s.call(j, failure, 0)
			s.crowdOutHistory()
			s.require(command.FromSettleTask(&command.SettleTask{Name: taskName, Token: token, Verdict: retry}), locktable.Done)
			s.call(j, success, 0)
		})
	}
}

func TestPendingRetryKeepsARecordThatHasNothingElse(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly, startWithin: time.Hour}
	s.elapsed = 2 * time.Hour
	s.reject(j)
	s.settle(retry, 0, locktable.Done)
	s.crowdOutHistory()

	s.release(s.reserve(s.claim(j)))
	s.call(j, success, 0)
}
