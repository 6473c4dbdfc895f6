//go:build linux

package client

import (
	"sync/atomic"
	"time"
)

// suspended is a cached readSuspended. A suspend advances the wall clock but not the monotonic
// clock, so the two system calls can be skipped while these clocks have advanced equally. The cache
// is refreshed at least once a second regardless.
func suspended() time.Duration {
	now := time.Now()
	// Round(0) strips the monotonic reading, so the first difference is that of the wall clock.
	ahead := now.Round(0).Sub(started.Round(0)) - now.Sub(started)
	last := lastReading.Load()
	if last != nil && now.Sub(last.at) < time.Second && (ahead-last.ahead).Abs() < time.Millisecond {
		return last.suspended
	}

	fresh := &reading{at: now, ahead: ahead, suspended: readSuspended()}
	lastReading.Store(fresh)
	return fresh.suspended
}

// reading is a cached result of readSuspended.
type reading struct {
	at time.Time
	// how far the wall clock has gained on the monotonic clock since process start
	ahead     time.Duration
	suspended time.Duration
}

var (
	started     = time.Now()
	lastReading atomic.Pointer[reading]
)
