package client

import (
	"syscall"
	"time"
	"unsafe"
)

// Clock IDs from linux/time.h.
const (
	clockMonotonic = 1
	clockBoottime  = 7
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
