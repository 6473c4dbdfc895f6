package client

import (
	"encoding/binary"
	"syscall"
	"time"
)

var sleeps = sleepCounter{bootTime: readBootTime, gain: readWallClockGain}

// readSuspended returns the total time that the machine has slept since the first call.
func readSuspended() time.Duration { return sleeps.total() }

// readWallClockGain fails in a synctest bubble, whose fake time has no monotonic reading.
func readWallClockGain() (_ time.Duration, ok bool) {
	now := time.Now()
	return wallClockGain(now), now != now.Round(0)
}

// readBootTime can fail in a sandbox.
func readBootTime() (_ time.Time, ok bool) {
	// The value is a struct timeval, with 8 bytes of seconds and 4 of microseconds.
	value, err := syscall.Sysctl("kern.boottime")
	if err != nil || len(value) < 12 {
		return time.Time{}, false
	}

	seconds := binary.NativeEndian.Uint64([]byte(value))
	microseconds := binary.NativeEndian.Uint32([]byte(value[8:]))
	return time.Unix(int64(seconds), int64(microseconds)*int64(time.Microsecond)), true
}
