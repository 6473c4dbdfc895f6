//go:build !unix

package cmdutil

import "log/slog"

// SecureProcess does nothing on this system, where files are private by default.
func SecureProcess(*slog.Logger) {}

// IgnoreSIGPIPE does nothing on this system, which has no SIGPIPE.
func IgnoreSIGPIPE() {}

// RaiseFileLimit returns 0, because this system has no limit on open files.
func RaiseFileLimit(*slog.Logger) uint64 { return 0 }
