package supervise

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// createInMemory creates a memfd, and returns a path under /proc at which other processes of the
// same user can open it.
func (s *fileSet) createInMemory(content string) (path string, err error) {
	fd, err := unix.MemfdCreate("doubledutch-key", unix.MFD_CLOEXEC)
	if err != nil {
		return "", fmt.Errorf("memfd_create: %w", err)
	}
	file := os.NewFile(uintptr(fd), "key")
	s.open = append(s.open, file)

	if _, err := file.WriteString(content); err != nil {
		return "", err
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), file.Chmod(0o600)
}
