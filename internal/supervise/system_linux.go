//go:build !plain

package supervise

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// waitFlags makes wait4 report all kinds of children.
const waitFlags = unix.WALL

// scanInterval is how often to scan for new descendants. It is 0 because the kernel tracks them.
const scanInterval = time.Duration(0)

// becomeSubreaper makes this process the parent of all orphaned descendants.
func becomeSubreaper() error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("becoming a subreaper: %w", err)
	}
	return nil
}

// self returns the path of this binary.
func self() (string, error) { return "/proc/self/exe", nil }

// commandAttr makes the kernel kill the command when this thread exits.
func commandAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGKILL}
}

// guardianAttr makes the kernel continue a stopped guardian when the wrapper exits. By default it
// does so only if the new parent is in another session, which is not true of a container's init
// process.
func guardianAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGCONT}
}

// stopSelf stops this process, and returns when it is continued. It signals this thread, which
// would otherwise keep running briefly while another thread takes the signal.
func stopSelf() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGSTOP)
}

// WithoutSIGTTOU calls f with SIGTTOU blocked, so that f can use the terminal from the background.
// Ignoring the signal would also work, but the command would inherit that.
func WithoutSIGTTOU(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	// A signal set is a bit mask in which signal n has bit n-1.
	var block, before unix.Sigset_t
	const wordBits = bits.UintSize
	block.Val[(uint(unix.SIGTTOU)-1)/wordBits] |= 1 << ((uint(unix.SIGTTOU) - 1) % wordBits)
	if unix.PthreadSigmask(unix.SIG_BLOCK, &block, &before) != nil {
		return // f could stop this process
	}
	defer func() { _ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil) }()

	f()
}

// sharedFile returns a new in-memory file, and a read-only descriptor for it.
func sharedFile() (file *os.File, reader int, err error) {
	fd, err := unix.MemfdCreate("doubledutch-expires", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, -1, fmt.Errorf("memfd_create: %w", err)
	}
	file = os.NewFile(uintptr(fd), "expires")
	if reader, err = unix.Open(fmt.Sprintf("/proc/self/fd/%d", fd), unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return file, -1, fmt.Errorf("opening a file in memory: %w", err)
	}
	return file, reader, nil
}

// waker wakes the guardian's loop.
type waker struct {
	timer    int // timerfd for the next scheduled action
	children int // eventfd that signals a change in a child's state
}

func newWaker() (*waker, error) {
	timer, err := newTimer()
	if err != nil {
		return nil, err
	}
	children, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	return &waker{timer, children}, nil
}

// wake signals that a child has changed state.
func (w *waker) wake() { _, _ = unix.Write(w.children, []byte{1, 0, 0, 0, 0, 0, 0, 0}) }

// await blocks until the time at, the timeout, a call to wake, or input on socket. Zero for at, and
// negative values for the others, disable them.
func (w *waker) await(at instant, timeout time.Duration, socket controlSocket) error {
	if err := setTimer(w.timer, at); err != nil {
		return err
	}

	fds := []unix.PollFd{{Fd: int32(w.timer), Events: unix.POLLIN}, {Fd: int32(w.children), Events: unix.POLLIN}}
	if socket >= 0 {
		fds = append(fds, unix.PollFd{Fd: int32(socket), Events: unix.POLLIN})
	}
	_, err := unix.Poll(fds, int(timeout/time.Millisecond))

	// Reading resets both descriptors, so that the next poll blocks again.
	var buf [8]byte
	_, _ = unix.Read(w.children, buf[:])
	_, _ = unix.Read(w.timer, buf[:])
	if errors.Is(err, unix.EINTR) {
		err = nil
	}
	return err
}
