package client

import (
	"encoding/binary"
	"syscall"
	"time"
)

// On macOS, Go's monotonic clock stops during sleep, and the standard library cannot read the clock
// that keeps running. The wall clock gains on the monotonic clock both during sleep and when it is set,
// but setting it also moves the kernel's boot time by the same amount.
//
// For example, if the wall clock has gained 70 s and the boot time has moved by 10 s, the machine has
// slept for 60 s. The system computes its own CLOCK_MONOTONIC from the same two values.

var bootTimeAtStart = readBootTime()

// readSuspended returns the total time that the machine has slept since process start, or 0 if the
// boot time is unknown.
func readSuspended() time.Duration {
	return sleptSince(bootTimeAtStart, readBootTime, func() time.Duration { return wallClockGain(time.Now()) })
}

// sleptSince returns the part of the wall clock's gain that has not moved the boot time from firstBoot.
func sleptSince(firstBoot time.Time, bootTime func() time.Time, gain func() time.Duration) time.Duration {
	for {
		boot := bootTime()
		if firstBoot.IsZero() || boot.IsZero() {
			return 0
		}

		slept := gain() - boot.Sub(firstBoot)
		if bootTime().Equal(boot) { // otherwise the clock was set between the readings
			return slept
		}
	}
}

// readBootTime returns the zero time if it fails, as it can in a sandbox.
func readBootTime() time.Time {
	// The value is a struct timeval, with 8 bytes of seconds and 4 of microseconds.
	value, err := syscall.Sysctl("kern.boottime")
	if err != nil || len(value) < 12 {
		return time.Time{}
	}

	seconds := binary.NativeEndian.Uint64([]byte(value))
	microseconds := binary.NativeEndian.Uint32([]byte(value[8:]))
	return time.Unix(int64(seconds), int64(microseconds)*int64(time.Microsecond))
}
