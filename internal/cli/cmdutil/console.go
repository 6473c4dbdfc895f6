package cmdutil

import (
	"context"
	"fmt"
	"io"
	"time"
)

// Console holds the standard streams of a command.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
	Command  []string // for "run", the command to execute
	// EmptyVariables are the DOUBLEDUTCH_ variables that were set but empty, and are now unset.
	EmptyVariables []string
}

// PrintLine returns a function that prints the result of line on standard output.
func (c *Console) PrintLine(line func() string) func() error {
	return func() error {
		_, err := fmt.Fprintln(c.Out, line())
		return err
	}
}

// PrintMessage prints the lines of an error or a status on standard error.
func (c *Console) PrintMessage(lines []string) {
	prefix := "doubledutch: "
	for _, line := range lines {
		_, _ = fmt.Fprintln(c.Err, prefix+Printable(line))
		prefix = ""
	}
}

// Sleep waits for d. It returns ErrInterrupted if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ErrInterrupted
	}
}
