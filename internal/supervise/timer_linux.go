//go:build !plain

package supervise

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// newTimer returns a timerfd on CLOCK_BOOTTIME. Go's timers do not run while the system is
// suspended, so they would fire too late.
func newTimer() (int, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return -1, fmt.Errorf("timerfd_create: %w", err)
	}
	return fd, nil
}

// setTimer replaces the time at which the timer fires. Zero disables it, and a past time fires it
// immediately.
func setTimer(fd int, at instant) error {
	spec := &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}
	if at < 0 {
		spec.Value = unix.NsecToTimespec(1)
	}
	return unix.TimerfdSettime(fd, unix.TFD_TIMER_ABSTIME, spec, nil)
}

// alarm is a boot-clock timer with a channel.
type alarm struct {
	C    <-chan struct{}
	file *os.File
	conn syscall.RawConn
}

func newAlarm() (*alarm, error) {
	fd, err := newTimer()
	if err != nil {
		return nil, err
	}

	fired := make(chan struct{}, 1)
	a := &alarm{C: fired, file: os.NewFile(uintptr(fd), "alarm")}
	if a.conn, err = a.file.SyscallConn(); err != nil {
		return nil, err
	}

	go func() {
		var expirations [8]byte
		for {
			if _, err := a.file.Read(expirations[:]); err != nil {
				return // closed
			}
			select {
			case fired <- struct{}{}:
			default: // one is already pending
			}
		}
	}()
	return a, nil
}

func (a *alarm) set(at instant) error {
	var setErr error
	err := a.conn.Control(func(fd uintptr) { setErr = setTimer(int(fd), at) })
	return errors.Join(err, setErr)
}

func (a *alarm) close() { _ = a.file.Close() }
