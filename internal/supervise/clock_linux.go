package supervise

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

func now() instant {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(fmt.Sprintf("clock_gettime: %v", err)) // available since Linux 2.6.39
	}
	return instant(t.Nano())
}

// uncountedSuspend returns 0, because on Linux the lease's clock counts suspended time.
func uncountedSuspend() time.Duration { return 0 }
