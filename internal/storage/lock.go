package storage

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// lockDir locks the data directory dir exclusively, using the lock file at path. The lock is held
// until the file is closed or the process exits.
func lockDir(dir, path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, fileMode)
	if err != nil {
		return nil, err
	}
	err = inUse(dir, path, lockFile(f))
	if err == nil {
		err = writePID(f)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// inUse converts the error for a contended file lock into ErrLocked.
func inUse(dir, path string, err error) error {
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s%s", ErrLocked, dir, lockHolder(path))
	}
	return err
}

// writePID records our PID in the lock file, so that another process can name it in its error
// message. It ignores a full disk.
func writePID(f *os.File) error {
	if err := f.Chmod(fileMode); err != nil {
		return err
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

// lockHolder returns " (process N)" for the holder of the lock at path, or "" if it is unknown.
// Read-only openers do not write their PID, so the file may name a server that has exited.
func lockHolder(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || pid <= 0 || !processExists(pid) {
		return ""
	}
	return fmt.Sprintf(" (process %d)", pid)
}
