package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

const (
	dirMode  = 0o700
	fileMode = 0o600
)

// lostFound is the directory that many file systems keep in their root. It is ignored everywhere.
const lostFound = "lost+found"

// readDir is os.ReadDir without lost+found, so that path may be a mount point.
func readDir(path string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(path)
	return slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == lostFound }), err
}

// tooManyOpen reports whether err is a file descriptor limit, which does not indicate corruption.
func tooManyOpen(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// createFile creates a new file with mode 0600, regardless of the umask.
func createFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, fileMode)
	if err != nil {
		return nil, err
	}
	if err := f.Chmod(fileMode); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// makeDir creates a directory with mode 0700, unless path already exists. The caller must sync the
// parent in either case, because a killed process may have created path.
func makeDir(path string) error {
	if err := os.Mkdir(path, dirMode); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Chmod(path, dirMode)
}

// syncDir fsyncs a directory, which makes its entries durable.
func syncDir(g *guard, path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(g.sync("sync "+path, dir), dir.Close())
}

// overwrite durably writes data at offset off of f, into blocks that are already allocated.
func overwrite(g *guard, op string, f *os.File, data []byte, off int64) error {
	if err := g.writeAt(op, f, data, off); err != nil {
		return err
	}
	return g.syncData(op, f)
}

// writeFile creates a new file that contains data and fsyncs it. It does not sync the directory.
func writeFile(g *guard, path string, data []byte) error {
	f, err := createFile(path)
	if err != nil {
		return err
	}
	if err = g.writeAt("write "+path, f, data, 0); err == nil {
		err = g.sync("sync "+path, f)
	}
	return errors.Join(err, f.Close())
}

// writeFileAtomic durably replaces the file at path. A crash leaves either the previous state or
// the complete new file.
func writeFileAtomic(g *guard, path string, data []byte) error {
	tmp := path + tmpSuffix
	if err := os.RemoveAll(tmp); err != nil {
		return err
	}
	if err := writeFile(g, tmp, data); err != nil {
		return err
	}

	if err := g.rename(tmp, path); err != nil {
		return err
	}
	return syncDir(g, filepath.Dir(path))
}

// removeDurably removes the file at path, if it exists, and syncs the directory.
func removeDurably(g *guard, path string) error {
	if err := os.Remove(path); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return syncDir(g, filepath.Dir(path))
}

// exists reports whether path exists. It does not follow symbolic links.
func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// restrictPermissions removes group and other permissions from root and everything in it. It
// follows a symbolic link only if the link is root itself or one of ownEntries.
func restrictPermissions(root string) error {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return err
	}

	return filepath.WalkDir(root, func(path string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if path != root && entry.Name() == lostFound {
			return filepath.SkipDir
		}
		if entry.Type()&os.ModeSymlink != 0 {
			if filepath.Dir(path) == root && slices.Contains(ownEntries, entry.Name()) {
				return restrictPermissions(path)
			}
			return nil
		}

		info, err := entry.Info()
		if err != nil {
			return err
		}
		mode := os.FileMode(fileMode)
		if entry.IsDir() {
			mode = dirMode
		}
		if info.Mode().Perm()&^mode == 0 {
			return nil
		}

		if err := os.Chmod(path, mode); err != nil {
			return fmt.Errorf("%s is accessible to other users, and its permissions cannot be restricted: %w",
				path, err)
		}
		return nil
	})
}
