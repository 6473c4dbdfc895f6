//go:build !unix

package cmdutil

import "log/slog"

// SecureProcess has nothing to do where files are private to their user by default.
func SecureProcess(*slog.Logger) {}

// IgnoreSIGPIPE has nothing to do: there is no signal for a broken pipe.
func IgnoreSIGPIPE() {}

// RaiseFileLimit returns 0: there is no limit to raise.
func RaiseFileLimit(*slog.Logger) uint64 { return 0 }
