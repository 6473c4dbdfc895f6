//go:build linux || darwin

package client

import (
	"sync/atomic"
	"time"
)

// suspended is a cached readSuspended. A suspend advances the wall clock but not the monotonic
// clock, so the system calls can be skipped while these clocks have advanced equally. The cache
// is refreshed at least once a second regardless.
func suspended() time.Duration {
	now := time.Now()
	ahead := wallClockGain(now)
	last := lastReading.Load()
	if last != nil && now.Sub(last.at) < time.Second && (ahead-last.ahead).Abs() < time.Millisecond {
		return last.suspended
	}

	fresh := &reading{at: now, ahead: ahead, suspended: readSuspended()}
	lastReading.Store(fresh)
	return fresh.suspended
}

// wallClockGain returns how far the wall clock has gained on the monotonic clock since process start.
func wallClockGain(now time.Time) time.Duration {
	// Round(0) strips the monotonic reading, so the first difference is the wall clock's.
	return now.Round(0).Sub(started.Round(0)) - now.Sub(started)
}

// reading is a cached result of readSuspended.
type reading struct {
	at        time.Time
	ahead     time.Duration // the wallClockGain at that time
	suspended time.Duration
}

var (
	started     = time.Now()
	lastReading atomic.Pointer[reading]
)
