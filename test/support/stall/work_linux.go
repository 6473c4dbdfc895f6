package stall

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// OfWork uses the given CPU time, and returns how long it had to wait for a CPU meanwhile. The scheduler
// favours a process that mostly sleeps, so a Stopwatch understates the stalls of one that works.
func OfWork(cpu time.Duration) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began, before := time.Now(), threadTime()
	var used time.Duration
	for used < cpu {
		used = threadTime() - before
	}
	return max(0, time.Since(began)-used)
}

func threadTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		panic(err) // every Linux has this clock
	}
	return time.Duration(t.Nano())
}
