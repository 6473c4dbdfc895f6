package client

import (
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
