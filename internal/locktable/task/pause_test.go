package task_test

import (
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check what a pause tells the callers, what it records, and how it survives a reset of
// the wall clock.

func TestCallDuringAPauseIsToldWhyAndUntilWhen(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.call(j, success, 0)
	s.pause(3*day, "stocktaking")
	equal(s, "the result of the run that has succeeded", s.reject(j).Text, success)

	s.elapsed = day
	told := s.reject(j)
	equal(s, "the result", told.Text, "not run: the run of 2030-01-08 00:00 UTC falls into a pause: stocktaking")
	equal(s, "ClaimableAt", told.ClaimableAt, locktable.Time(3*day))
}

func TestRunThatIsRequestedDuringAPauseIsClaimableAtOnce(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, failure, 0)
	s.pause(0, "")
	s.elapsed = time.Hour
	s.trigger()
	equal(s, "ClaimableAt", s.report().ClaimableAt, 0)
}

func TestPauseStopsTheScheduleButNotARevision(t *testing.T) {
	s, j := newStory(t, command.Version), job{cron: nightly}
	s.call(j, failure, 0)
	s.pause(0, "")
	s.reserve(s.build(1))
	equal(s, "Skipped", s.reject(j).Skipped(), true)
}

func TestSecondPauseChangesTheOneInForce(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: hourly}, success, 0)
	s.elapsed = 30 * time.Minute
	s.pause(0, "stocktaking")
	s.elapsed = 150 * time.Minute
	s.pause(day, "stocktaking")
	s.elapsed = 210 * time.Minute
	s.resume()

	want := []task.Pause{
		{Since: at(30 * time.Minute), Until: at(210 * time.Minute), Owner: "operator", Reason: "stocktaking", ResumedBy: "operator"},
	}
	if got := s.report().Pauses; !slices.Equal(got, want) {
		t.Errorf("the pauses are %+v, want %+v", got, want)
	}

	s.elapsed = 5 * time.Hour
	s.wantOutcome(time.Hour, task.RunSkipped)
	s.wantOutcome(4*time.Hour, task.RunMissed)
}

func TestRecordExpiresOnlyAfterAPause(t *testing.T) {
	s := newStory(t, command.Version)
	s.keep = time.Hour
	s.call(job{cron: nightly}, success, 0)
	s.pause(0, "")
	s.advanceTo(3 * day)
	s.resume()
	equal(s, "KeepUntil", s.report().KeepUntil, locktable.Time(3*day+time.Hour))

	s.advanceTo(3*day + time.Hour)
	equal(s, "HasTask", s.table.HasTask(taskName), false)
}

// In each row, the wall clock jumps ten days ahead at 01:00, and is corrected at 03:00.
func TestClockResetKeepsWhatIsLeftOfAPause(t *testing.T) {
	const jump = 10 * day
	for name, row := range map[string]struct {
		begins, lasts time.Duration
		wantEnd       time.Duration
	}{
		"it ended before the jump":     {10 * time.Minute, 20 * time.Minute, 30 * time.Minute},
		"it began before the jump":     {10 * time.Minute, 20 * day, 20*day + 10*time.Minute},
		"it began and ended meanwhile": {2 * time.Hour, 20 * time.Minute, 140 * time.Minute},
		"it began meanwhile":           {2 * time.Hour, 5 * time.Hour, 7 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			s.call(job{cron: nightly}, failure, 0)
			if row.begins < time.Hour {
				s.elapsed = row.begins
				s.pause(row.lasts, "")
			}

			s.elapsed = time.Hour
			s.stepClock(jump)
			if row.begins > time.Hour {
				s.elapsed = row.begins
				s.pause(row.lasts, "")
			}

			s.elapsed = 3 * time.Hour
			s.stepClock(-jump)
			equal(s, "the end of the pause", s.report().PausedUntil(), at(row.wantEnd))
		})
	}
}

func TestClockResetDoesNotGiveAPauseAnEnd(t *testing.T) {
	s := newStory(t, command.Version)
	s.call(job{cron: nightly}, success, 0)
	s.stepClock(10 * day)
	s.pause(0, "")
	s.stepClock(-10 * day)
	s.wantFindings(diagnostics.TaskPaused)
}

func TestPauseHoldsBackARunWithoutAScheduledTimeOnlyUntilItEnds(t *testing.T) {
	s := newStory(t, command.Version)
	s.fail(s.begin(job{}), failure)
	s.cannotStart(job{cron: nightly}) // gives the task a schedule, but no other run
	s.pause(time.Hour, "")

	s.reject(job{})
	s.elapsed = time.Hour
	s.begin(job{})
}
