//go:build linux || darwin

package supervise

import (
	"testing"
	"time"
)

func TestSleepIsSubtractedUntilTheSecondRenewal(t *testing.T) {
	t.Parallel()
	s := suspension{slept: time.Hour} // before the lease started
	for i, step := range []struct{ slept, ends, want time.Duration }{
		{0, 30, 0},
		{0, 40, 0},
		{20, 40, 20}, // no renewal since the sleep
		{20, 50, 20}, // may have been sent before the sleep
		{25, 50, 25},
		{25, 60, 25},
		{25, 60, 25},
		{25, 70, 0},
		{25, 80, 0},
	} {
		if got := s.update(time.Hour+step.slept*time.Second, step.ends*time.Second); got != step.want*time.Second {
			t.Errorf("step %d: %v, want %v", i, got, step.want*time.Second)
		}
	}
}
