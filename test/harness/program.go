package harness

import (
	"os"
	"syscall"
)

// WriteProgram writes a script that can be executed at once. What another goroutine started meanwhile would have the file open, and the system
// executes no file that somebody may write.
func WriteProgram(path, text string) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, []byte(text), 0o700) //nolint:gosec // it is to be executed
}
