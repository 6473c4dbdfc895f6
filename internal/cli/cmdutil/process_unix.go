//go:build unix

package cmdutil

import (
	"log/slog"
	"os/signal"
	"syscall"
)

// SecureProcess makes sure that nothing this process creates can be read by other users, and that a crash leaves no copy
// of its memory, keys included, on disk. It must run before the first file is created.
func SecureProcess(log *slog.Logger) {
	syscall.Umask(0o077)
	if err := syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}); err != nil {
		log.Warn("cannot turn core dumps off", "error", err)
	}
}

// IgnoreSIGPIPE keeps the process alive when the program that reads its output ends, such as a log shipper that restarts. From then on,
// writes fail with EPIPE, and their text is lost.
func IgnoreSIGPIPE() { signal.Ignore(syscall.SIGPIPE) }

// RaiseFileLimit raises the number of files that the process may have open to the hard limit, and returns it.
func RaiseFileLimit(log *slog.Logger) uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		log.Warn("cannot read the limit on open files", "error", err)
		return 0
	}
	if limit.Cur < limit.Max {
		raised := limit
		raised.Cur = raised.Max
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised); err == nil {
			limit = raised
		}
	}
	return uint64(limit.Cur) //nolint:unconvert // signed on some systems
}
