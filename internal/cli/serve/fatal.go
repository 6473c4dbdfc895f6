package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// die ends the process at once, after a failure of the disk or the cluster. Whatever the node still acknowledged might not be on disk.
func die(log *slog.Logger, err error) {
	code := cmdutil.StorageExitCode(err)
	log.Error("the server stops at once: "+err.Error(), "exit_code", code)
	os.Exit(code)
}

// startError explains why the node did not open, and gives the error its exit code. If a signal stopped the start, that is no error; but an
// error on the way down is.
func startError(err error) error {
	if err = withoutCancel(err); err == nil {
		return nil
	}
	return exitcode.With(cmdutil.StorageExitCode(err), fmt.Errorf("cannot start: %w", err))
}

// withoutCancel takes those parts out of a joined error that are context.Canceled.
func withoutCancel(err error) error {
	if !errors.Is(err, context.Canceled) {
		return err
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return withoutCancel(errors.Unwrap(err))
	}
	var rest []error
	for _, e := range joined.Unwrap() {
		rest = append(rest, withoutCancel(e))
	}
	return errors.Join(rest...)
}
