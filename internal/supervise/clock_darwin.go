package supervise

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

func now() instant { return readClock(unix.CLOCK_MONOTONIC) } // keeps running during sleep

// leaseCountsSleep reports whether the Go client can read the boot time, which it needs to count
// sleep. A sandbox may deny that.
var leaseCountsSleep = sync.OnceValue(func() bool {
	_, err := unix.SysctlTimeval("kern.boottime")
	return err == nil
})

// uncountedSuspend returns the total time that the system has been suspended, unless the lease's
// clock counts that time.
func uncountedSuspend() time.Duration {
	if leaseCountsSleep() {
		return 0
	}
	return time.Duration(now() - readClock(unix.CLOCK_UPTIME_RAW))
}

func readClock(clock int32) instant {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(fmt.Sprintf("clock_gettime: %v", err)) // available since macOS 10.12
	}
	return instant(t.Nano())
}
