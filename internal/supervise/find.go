//go:build linux || darwin || windows

package supervise

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
)

// The exit codes of a shell for a command that cannot be run.
const (
	notExecutable = 126
	notFound      = 127
)

// find returns the path of a command.
func find(command string) (string, error) {
	path, err := exec.LookPath(command)
	switch {
	case errors.Is(err, exec.ErrDot):
		return path, nil // the user has put the current directory in PATH
	case errors.Is(err, exec.ErrNotFound):
		return "", fmt.Errorf("command %q not found%w", command, silentError{exec.ErrNotFound})
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("there is no file %q%w", command, silentError{fs.ErrNotExist})
	case err != nil:
		return "", fmt.Errorf("%s cannot be executed: %w", command, errors.Unwrap(err))
	}
	return path, nil
}

// silentError makes an error visible to errors.Is without adding to the message.
type silentError struct{ error }

func (silentError) Error() string   { return "" }
func (e silentError) Unwrap() error { return e.error }

// codeOf returns the shell's exit code for an error from finding or executing a command.
func codeOf(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, exec.ErrNotFound):
		return notFound
	}
	return notExecutable
}
