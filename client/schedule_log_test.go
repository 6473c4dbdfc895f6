package client

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastingProblemIsLoggedAtItsStartHourlyAndAtItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var problem lastingProblem
		for _, step := range []struct {
			name    string
			after   time.Duration
			err     error
			wantLog bool
		}{
			{"no problem", 0, nil, false},
			{"start", 0, ErrUnavailable, true},
			{"within the hour", 59 * time.Minute, ErrUnavailable, false},
			{"after an hour", time.Minute, ErrUnavailable, true},
			{"after the reminder", time.Minute, ErrUnavailable, false},
			{"end", 0, nil, true},
			{"next problem", 0, ErrUnavailable, true},
		} {
			time.Sleep(step.after)
			if got := problem.update(step.err); got != step.wantLog {
				t.Errorf("%s: update returned %v, want %v", step.name, got, step.wantLog)
			}
		}
	})
}

func TestJobLogsNoDescriptionIfAnOlderServerSendsNone(t *testing.T) {
	var log strings.Builder
	verbose := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	j := &job{client: &Client{log: verbose}, name: "job"}

	j.logDescription(dueResponse{Due: true})

	if log.Len() > 0 {
		t.Errorf("got the log %q, want none", log.String())
	}
}
