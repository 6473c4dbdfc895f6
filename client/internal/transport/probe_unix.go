//go:build unix

package transport

import "syscall"

// canProbe reports whether probeIdle works on this system.
const canProbe = true

// probeIdle reports whether a non-blocking socket is open and has nothing to read.
func probeIdle(fd uintptr) bool {
	var b [1]byte
	_, err := syscall.Read(int(fd), b[:])
	return err == syscall.EAGAIN || err == syscall.EINTR // an errno, which is never wrapped here
}
