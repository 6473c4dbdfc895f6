//go:build linux

package run

import (
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sigwaitArgument makes the test binary a command that ignores SIGTERM, but waits for it with
// sigwait(3), and then exits with 0.
const sigwaitArgument = "sigwait"

// The kernel consults the main thread's signal mask, and only init is certain to run on that thread.
func init() {
	if len(os.Args) != 2 || os.Args[1] != sigwaitArgument {
		return
	}

	signal.Ignore(unix.SIGTERM)
	var set unix.Sigset_t
	set.Val[0] = 1 << (unix.SIGTERM - 1)
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &set, nil); err != nil {
		panic(err)
	}
	go announceSigwait()

	const setSize = 8 // the kernel's, in bytes
	for {
		_, _, errno := unix.Syscall6(unix.SYS_RT_SIGTIMEDWAIT, uintptr(unsafe.Pointer(&set)), 0, 0, setSize, 0, 0)
		if errno != unix.EINTR {
			os.Exit(int(errno))
		}
	}
}

// announceSigwait prints a line once the main thread waits. Until then, another thread would get the signal.
func announceSigwait() {
	for {
		call, _ := os.ReadFile("/proc/self/syscall")
		if strings.HasPrefix(string(call), fmt.Sprint(unix.SYS_RT_SIGTIMEDWAIT, " ")) {
			fmt.Println("started")
			return
		}
		time.Sleep(time.Millisecond)
	}
}
