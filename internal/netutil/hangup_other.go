//go:build !linux

package netutil

import "syscall"

// SeesHangups: here an end of the connection is not seen while data is unread before it.
const SeesHangups = false

// Watch watches nothing: net/http reads ahead and ends the request's context, up to the first byte that comes.
func Watch(syscall.RawConn, func()) uint64 { return 0 }

func Forget(syscall.RawConn, uint64) {}

// HungUp cannot tell.
func HungUp(syscall.RawConn) bool { return false }

// wasReset cannot tell.
func wasReset(syscall.RawConn) bool { return false }
