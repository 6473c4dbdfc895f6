package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// PrintLine returns a function that prints the result of line on standard output.
func (c *Console) PrintLine(line func() string) func() error {
	return func() error {
		_, err := fmt.Fprintln(c.Out, line())
		return err
	}
}

// EnvPrefix is the prefix of all environment variables.
const EnvPrefix = "DOUBLEDUTCH"

// Sleep waits for d. It returns ErrInterrupted if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ErrInterrupted
	}
}

// Console holds the standard streams of a command.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
	Command  []string // for "run", the command to execute
}

// ErrSilent carries an exit code without printing a message.
var ErrSilent = errors.New("no message")

// LeaseVariables are the environment variables, without EnvPrefix, that describe the leases of the
// innermost "run". A nested run does not pass them on.
var LeaseVariables = []string{
	"LOCK", "FENCING_TOKEN", "TOKEN", "PERMIT", "PERMITS", "KEY", "KEY_FILE", "USAGE_FILE", "EXPIRES_FD", "LOST_FD",
	"TASK", "TASK_ATTEMPT", "TASK_KEY_FILE", "TASK_TOKEN",
}
