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

// die exits immediately after a fatal storage or cluster error. If the node kept running, it might
// acknowledge writes that are not on disk.
func die(log *slog.Logger, err error) {
	code := cmdutil.StorageExitCode(err)
	log.Error("server stopping after a fatal error: "+err.Error(), "exit_code", code)
	os.Exit(code)
}

// startError adds an exit code to the error from opening the node. Cancellation by a signal is not
// an error, but a failure during the resulting shutdown is.
func startError(err error) error {
	if err = withoutCancel(err); err == nil {
		return nil
	}
	return exitcode.With(cmdutil.StorageExitCode(err), fmt.Errorf("cannot start: %w", err))
}

// withoutCancel removes context.Canceled from a tree of joined errors.
func withoutCancel(err error) error {
	if !errors.Is(err, context.Canceled) {
		return err
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return withoutCancel(errors.Unwrap(err))
	}

	var rest []error
	for _, part := range joined.Unwrap() {
		rest = append(rest, withoutCancel(part))
	}
	return errors.Join(rest...)
}
