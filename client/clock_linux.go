package client

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// Clock IDs from linux/time.h.
const (
	clockMonotonic = 1
	clockBoottime  = 7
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

// readSuspended returns the total time that the machine has been suspended since boot.
// CLOCK_BOOTTIME counts that time and CLOCK_MONOTONIC does not. The result is off by the time
// between the two readings, and is 0 if there is no boot clock.
func readSuspended() time.Duration {
	boot, ok := readClock(clockBoottime)
	if !ok {
		return 0
	}

	// Read the monotonic clock second. A pause between the readings then makes the difference too
	// small rather than too large, so no request appears to have been sent later than it was.
	monotonic, ok := readClock(clockMonotonic)
	if !ok || boot < monotonic {
		return 0
	}
	return boot - monotonic
}

func readClock(id uintptr) (time.Duration, bool) {
	var at syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&at)), 0)
	return time.Duration(at.Nano()), errno == 0
}
