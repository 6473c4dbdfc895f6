//go:build darwin || plain

package supervise

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file has the portable implementation for macOS. The build tag "plain" selects it on Linux,
// for tests.

// waitFlags makes wait4 report all kinds of children.
const waitFlags = 0

// scanInterval is how often to scan for new descendants. It also bounds how late a wake-up from
// system sleep is noticed, because timers do not run during sleep.
const scanInterval = 50 * time.Millisecond

// becomeSubreaper does nothing, because this system has no subreapers.
func becomeSubreaper() error { return nil }

// self returns the path of this binary.
func self() (string, error) { return os.Executable() }

// commandAttr cannot make the command die with the guardian on this system.
func commandAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// guardianAttr relies on the kernel to continue a stopped, orphaned process group.
func guardianAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// stopSelf stops this process, and returns when it is continued.
func stopSelf() { _ = unix.Kill(os.Getpid(), unix.SIGSTOP) }

// WithoutSIGTTOU ignores SIGTTOU and calls f, so that f can use the terminal from the background.
// The signal cannot be blocked for one thread here, so later children ignore it too.
func WithoutSIGTTOU(f func()) {
	signal.Ignore(unix.SIGTTOU)
	f()
}

// sharedFile returns a new unlinked file, and a read-only descriptor for it.
func sharedFile() (file *os.File, reader int, err error) {
	if file, err = os.CreateTemp("", "doubledutch-expires-"); err != nil {
		return nil, -1, err
	}
	reader, err = unix.Open(file.Name(), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	return file, reader, errors.Join(err, os.Remove(file.Name()))
}

// waker wakes the guardian's loop.
type waker struct{ reader, writer int }

func newWaker() (*waker, error) {
	var pipe [2]int
	if err := unix.Pipe(pipe[:]); err != nil {
		return nil, fmt.Errorf("pipe: %w", err)
	}

	for _, fd := range pipe {
		unix.CloseOnExec(fd)
		if err := unix.SetNonblock(fd, true); err != nil {
			return nil, err
		}
	}
	return &waker{pipe[0], pipe[1]}, nil
}

// wake signals that a child has changed state.
func (w *waker) wake() { _, _ = unix.Write(w.writer, []byte{1}) }

// await blocks until the time at, the timeout, a call to wake, or input on socket. Zero for at, and
// negative values for the others, disable them. It may return early.
func (w *waker) await(at instant, timeout time.Duration, socket controlSocket) error {
	if timeout < 0 || timeout > scanInterval {
		timeout = scanInterval
	}
	if at != 0 {
		timeout = min(timeout, max(0, time.Duration(at-now())+time.Millisecond))
	}

	fds := []unix.PollFd{{Fd: int32(w.reader), Events: unix.POLLIN}}
	if socket >= 0 {
		fds = append(fds, unix.PollFd{Fd: int32(socket), Events: unix.POLLIN})
	}
	_, err := unix.Poll(fds, int(timeout/time.Millisecond))

	var buf [64]byte
	_, _ = unix.Read(w.reader, buf[:])
	if errors.Is(err, unix.EINTR) {
		err = nil
	}
	return err
}

// alarm is a boot-clock timer with a channel.
type alarm struct {
	C    <-chan struct{}
	at   atomic.Int64
	done chan struct{}
}

func newAlarm() (*alarm, error) {
	fired := make(chan struct{}, 1)
	a := &alarm{C: fired, done: make(chan struct{})}

	go func() {
		for {
			select {
			case <-time.After(scanInterval):
			case <-a.done:
				return
			}

			if at := a.at.Load(); at != 0 && int64(now()) >= at && a.at.CompareAndSwap(at, 0) {
				select {
				case fired <- struct{}{}:
				default: // one is already pending
				}
			}
		}
	}()
	return a, nil
}

// set replaces the time at which the alarm fires. Zero disables it.
func (a *alarm) set(at instant) error {
	a.at.Store(int64(at))
	return nil
}

func (a *alarm) close() { close(a.done) }
