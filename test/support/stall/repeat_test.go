package stall

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// recorder is a test whose failure does not fail the real one.
type recorder struct {
	testing.TB
	failed bool
}

func (r *recorder) Failed() bool          { return r.failed }
func (r *recorder) Fatalf(string, ...any) { r.failed = true; runtime.Goexit() }

func TestOnlyASpoiledTrialIsRepeated(t *testing.T) {
	prereq.RealTime(t)
	const hour = time.Hour // no trial is that slow, and every trial takes longer than 16 ns
	for name, c := range map[string]struct {
		repeat     func(testing.TB, time.Duration, func(time.Duration) error)
		errors     int // how many trials return an error
		alsoFails  bool
		wantLimits []time.Duration
		wantFailed bool
	}{
		"a success":            {Repeat, 0, false, []time.Duration{hour}, false},
		"spoiled twice":        {Repeat, 2, false, []time.Duration{1, 2, 4}, false},
		"always spoiled":       {Repeat, 99, false, []time.Duration{1, 2, 4, 8, 16}, true},
		"spoiled and failed":   {Repeat, 1, true, []time.Duration{1}, true},
		"too fast to be slow":  {Repeat, 1, false, []time.Duration{hour}, true},
		"an error and a stall": {RepeatIfStalled, 1, false, []time.Duration{1, 2}, false},
		"an error alone":       {RepeatIfStalled, 1, false, []time.Duration{hour}, true},
	} {
		r, done := &recorder{TB: t}, make(chan struct{})
		var limits []time.Duration
		go func() {
			defer close(done)
			c.repeat(r, c.wantLimits[0], func(limit time.Duration) error {
				r.failed = c.alsoFails
				if limits = append(limits, limit); len(limits) > c.errors {
					return nil
				}
				time.Sleep(time.Millisecond)
				return errors.New("too slow")
			})
		}()
		if <-done; !slices.Equal(limits, c.wantLimits) || r.failed != c.wantFailed {
			t.Errorf("%s: got the limits %v and failed = %v, want %v and %v", name, limits, r.failed, c.wantLimits, c.wantFailed)
		}
	}
}
