package supervise

import "golang.org/x/sys/unix"

// tcdrain waits until the terminal has sent its output.
func tcdrain(fd int) error { return unix.IoctlSetInt(fd, unix.TCSBRK, 1) }
