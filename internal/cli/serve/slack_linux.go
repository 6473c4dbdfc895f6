package serve

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// How late the kernel may wake a thread of the server from a sleep, in nanoseconds: see docs/adr/0017.
	serverSlack = 1_000_000
	// The default of Linux. Any other value was set on purpose, for example by TimerSlackNSec= of systemd.
	defaultSlack = 50_000
)

// RaiseTimerSlack gives the process a timer slack of serverSlack, if such is true of args. Each thread has its own slack, and the runtime
// has already started its monitor. So the program executes itself anew, and all its threads inherit the slack. Where that fails, nothing
// changes.
func RaiseTimerSlack(such func(args []string) bool, args []string) {
	runtime.LockOSThread() // whose slack is set, and asked for
	defer runtime.UnlockOSThread()
	if slack() != defaultSlack || !such(args) { // the slack differs, too, after the program was executed anew
		return
	}
	program, err := os.Executable()
	if err != nil {
		return
	}
	if setSlack(serverSlack) != nil || slack() != serverSlack {
		return
	}
	_ = syscall.Exec(program, os.Args, os.Environ()) // returns only if it fails
	_ = setSlack(defaultSlack)
}

// slack returns the timer slack of this thread in nanoseconds, and -1 where there is none.
func slack() int {
	n, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return -1
	}
	return n
}

func setSlack(ns uintptr) error { return unix.Prctl(unix.PR_SET_TIMERSLACK, ns, 0, 0, 0) }
