package serve

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// serverSlack is how late the kernel may wake a sleeping thread of the server, in nanoseconds.
	// See docs/adr/0017.
	serverSlack = 1_000_000
	// defaultSlack is the Linux default. Any other value was set deliberately, for example with
	// systemd's TimerSlackNSec=.
	defaultSlack = 50_000
)

// RaiseTimerSlack sets the timer slack to serverSlack if isServer(args) is true. The slack is per
// thread, and the Go runtime has already started threads, so the process re-executes itself to make
// all threads inherit it. If that fails, nothing changes.
func RaiseTimerSlack(isServer func(args []string) bool, args []string) {
	runtime.LockOSThread() // the slack is per thread
	defer runtime.UnlockOSThread()
	if slack() != defaultSlack || !isServer(args) { // this also ends the recursion after the re-exec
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

// slack returns the timer slack of this thread in nanoseconds, or -1 if it is unknown.
func slack() int {
	n, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return -1
	}
	return n
}

func setSlack(ns uintptr) error { return unix.Prctl(unix.PR_SET_TIMERSLACK, ns, 0, 0, 0) }
