package task_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// These tests check the forecasts that the simulated hosts in due_test.go leave open: those for claims
// that start no attempt.

func TestForecast(t *testing.T) {
	j := job{cron: nightly, startWithin: time.Hour, atLeast: 30 * time.Hour}
	for name, row := range map[string]struct {
		before func(*story)
		want   task.Forecast
	}{
		"the run has succeeded": {func(s *story) { s.call(j, success, 0) }, task.Forecast{Attempts: 1, Succeeded: true}},
		"only another schedule has been claimed": {func(s *story) {
			s.call(job{cron: weekdays, startWithin: time.Hour}, success, 0)
		}, task.Forecast{Due: true, Attempts: 1}},
		"a period has begun whose run is held back": {func(s *story) {
			s.call(j, success, 0)
			s.elapsed = day
		}, task.Forecast{Due: true}},
		"the lock was busy": {func(s *story) { s.cannotStart(j) }, task.Forecast{Due: true, Blocked: true}},
		"the lock was busy, and the run must be skipped": {func(s *story) {
			s.cannotStart(j)
			s.elapsed = 2 * time.Hour
		}, task.Forecast{Due: true}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, command.Version)
			row.before(s)
			equal(s, "the forecast", s.forecast(j), row.want)
		})
	}
}

func (s *story) forecast(j job) task.Forecast {
	return s.table.TaskForecast(s.claim(j), s.wall().UnixNano())
}

// The edit came too late for a first run at midnight, but the old schedule did not.
func TestForecastUsesTheScheduleOfItsCaller(t *testing.T) {
	s, old := newStory(t, command.Version), job{cron: nightly}
	s.cannotStart(old)
	s.elapsed = time.Hour
	s.cannotStart(atOne)
	equal(s, "the forecast", s.forecast(old), task.Forecast{Due: true, Blocked: true})
}

func TestJobIsAlwaysDueInVersion6(t *testing.T) {
	s, j := newStory(t, 6), job{cron: nightly}
	s.call(j, success, 0)
	equal(s, "the forecast", s.forecast(j), task.Forecast{Due: true})
}
