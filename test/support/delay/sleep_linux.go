package delay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// sleep is like time.Sleep, which on Linux returns up to a millisecond late in an idle process. That
// could double a round trip of 2 ms.
func sleep(d time.Duration) {
	if d > 0 && awaitTimerFD(d) != nil {
		time.Sleep(d)
	}
}

func awaitTimerFD(d time.Duration) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return err
	}
	timer := os.NewFile(uintptr(fd), "timerfd")
	defer func() { _ = timer.Close() }()
	if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return err
	}
	_, err = timer.Read(make([]byte, 8))
	return err
}
