package harness

import (
	"os"
	"syscall"
)

// WriteProgram writes an executable script. It holds ForkLock, because a process forked during the
// write would inherit the descriptor, and executing the script would then fail with ETXTBSY.
func WriteProgram(path, text string) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, []byte(text), 0o700) // the script must be executable
}
