package cmdutil

import (
	"bufio"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// Confirm asks a yes/no question. Cancelling ctx means no, and leaves a goroutine reading from in.
func Confirm(ctx context.Context, in io.Reader, out io.Writer, question string) error {
	if _, err := io.WriteString(out, question); err != nil {
		return err
	}

	answer := make(chan string, 1)
	go func() {
		// A read error means no.
		line, _ := bufio.NewReader(io.LimitReader(in, 4096)).ReadString('\n')
		answer <- line
	}()

	select {
	case <-ctx.Done():
		return exitcode.With(exitcode.Interrupted, errors.New("interrupted; nothing was changed"))
	case line := <-answer:
		switch strings.ToLower(strings.TrimSpace(line)) {
		case "y", "yes":
			return nil
		}
	}
	return exitcode.With(exitcode.Failure, errors.New("nothing was changed"))
}

// IsInteractive reports whether in is a terminal.
func IsInteractive(in io.Reader) bool {
	w, ok := in.(io.Writer)
	return ok && IsTerminal(w)
}
