package cmdutil

import (
	"errors"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// StorageExitCode returns the exit code for a failure of the node or its storage.
func StorageExitCode(err error) int {
	var failed *storage.FailedError
	var corrupt *storage.CorruptError
	switch {
	case errors.Is(err, node.ErrRemoved):
		return exitcode.Removed
	case errors.Is(err, storage.ErrLocked):
		return exitcode.DataDirInUse
	case errors.Is(err, storage.ErrHung):
		return exitcode.StorageHung
	case errors.As(err, &corrupt), errors.Is(err, storage.ErrNewer), errors.Is(err, command.ErrNotUnderstood),
		errors.Is(err, locktable.ErrBadSnapshot):
		return exitcode.StorageDamaged
	case errors.As(err, &failed):
		return exitcode.StorageFailed
	default:
		return exitcode.Failure
	}
}
