package supervise

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

func now() instant { return readClock(unix.CLOCK_MONOTONIC) } // keeps running during sleep

// uncountedSuspend returns the total time that the system has been suspended, which the lease's
// clock may not count. The Go client counts it only if it can read the boot time.
func uncountedSuspend() time.Duration {
	return time.Duration(now() - readClock(unix.CLOCK_UPTIME_RAW))
}

func readClock(clock int32) instant {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(fmt.Sprintf("clock_gettime: %v", err)) // available since macOS 10.12
	}
	return instant(t.Nano())
}
