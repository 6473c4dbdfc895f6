package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// PrintLine returns a function that prints a sentence.
func (c *Console) PrintLine(say func() string) func() error {
	return func() error {
		_, err := fmt.Fprintln(c.Out, say())
		return err
	}
}

// EnvPrefix starts the name of the environment variable that stands for a flag.
const EnvPrefix = "DOUBLEDUTCH"

// Sleep waits for d, or returns the error with which an interrupted verb ends.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ErrInterrupted
	}
}

// Console has the standard input, output and error of a command.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
	Command  []string // the arguments after -- of run
}

// ErrSilent is for exit codes that need no message, because there was one already.
var ErrSilent = errors.New("the exit code says it")

// LeaseVariables are the environment variables, without EnvPrefix, that describe the leases of the
// innermost "run". A nested run does not pass them on.
var LeaseVariables = []string{
	"LOCK", "FENCING_TOKEN", "TOKEN", "PERMIT", "PERMITS", "KEY", "KEY_FILE", "USAGE_FILE", "EXPIRES_FD", "LOST_FD",
	"TASK", "TASK_ATTEMPT", "TASK_KEY_FILE", "TASK_TOKEN",
}
