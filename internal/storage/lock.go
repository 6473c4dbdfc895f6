package storage

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// A dirLock holds the locks on a data directory, until Close or until the process exits.
//
// It locks the directory itself, because an operator may delete a lock file that looks stale. It
// locks log/ and snapshots/, because a copy of a directory shares them with the original if they
// are symbolic links. And it locks the file LOCK, because some file systems can lock only files.
type dirLock struct {
	dirs []*os.File // the data directory comes first
	file *os.File   // nil for a shared lock on a directory without the file
}

// lockDir locks the data directory exclusively.
func lockDir(dir layout) (*dirLock, error) {
	lock := new(dirLock)
	err := lock.acquire(dir, lockFile, os.O_CREATE|os.O_RDWR)
	if err == nil {
		err = writePID(lock.file)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// lockDirShared takes a shared lock on the data directory, and changes nothing in it.
func lockDirShared(dir layout) (*dirLock, error) {
	lock := new(dirLock)
	if err := lock.acquire(dir, lockFileShared, os.O_RDONLY); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// acquire calls lock for the directories and for the lock file, which it opens with flag.
func (l *dirLock) acquire(dir layout, lock func(*os.File) error, flag int) error {
	for _, path := range []string{string(dir), dir.log(), dir.snapshots()} {
		if err := l.addDir(dir, path, lock); err != nil {
			return err
		}
	}

	f, err := os.OpenFile(dir.lock(), flag, fileMode)
	if errors.Is(err, os.ErrNotExist) && flag&os.O_CREATE == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	l.file = f
	return inUse(dir, string(dir), lock(f))
}

// addDir locks the directory at path, unless it is a subdirectory that does not exist yet.
func (l *dirLock) addDir(dir layout, path string, lock func(*os.File) error) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) && path != string(dir) {
		return nil
	}
	if err != nil {
		return err
	}
	l.dirs = append(l.dirs, f)

	// Other errors mean that this file system can lock only files.
	if err := lock(f); errors.Is(err, syscall.EWOULDBLOCK) {
		return inUse(dir, path, err)
	}
	return nil
}

// Close releases the locks.
func (l *dirLock) Close() (err error) {
	if l.file != nil {
		err = l.file.Close()
	}
	for _, f := range l.dirs {
		err = errors.Join(err, f.Close())
	}
	return err
}

// inUse converts the error for a contended lock on path into ErrLocked.
func inUse(dir layout, path string, err error) error {
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s%s; stop that process, or use another directory",
			ErrLocked, path, lockHolder(dir.lock()))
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

// lockHolder returns " (process N)" for the holder of the lock file at path, or "" if it is unknown.
// Read-only openers do not write their PID, so the file may name a server that has exited.
func lockHolder(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return ""
	}

	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil || pid <= 0 || !processExists(pid) {
		return ""
	}
	return fmt.Sprintf(" (process %d)", pid)
}
