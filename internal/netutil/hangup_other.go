//go:build !linux

package netutil

import "syscall"

// SeesHangups reports whether the platform can detect a disconnect while there is unread data.
const SeesHangups = false

// Watch does nothing on this platform. net/http reads ahead and cancels the request's context on a
// disconnect, but only until the first further byte arrives.
func Watch(syscall.RawConn, func()) uint64 { return 0 }

// WatchInput does nothing on this platform.
func WatchInput(syscall.RawConn, func(), func()) uint64 { return 0 }

func Forget(syscall.RawConn, uint64) {}

// HungUp always returns false, because this platform cannot tell.
func HungUp(syscall.RawConn) bool { return false }

// Readable always returns false, because this platform cannot tell.
func Readable(syscall.RawConn) bool { return false }

func wasReset(syscall.RawConn) bool { return false }
