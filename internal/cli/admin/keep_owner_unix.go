//go:build unix

package admin

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// keepOwner lets root write to the data directory of another user. The returned function transfers
// all files created in the meantime to the owner of dir or, if dir does not exist yet, of its
// nearest ancestor. If the restore has succeeded, that includes what an interrupted one had created.
func keepOwner(dir string) (chown func(restored bool) error) {
	nothing := func(bool) error { return nil }
	uid, gid, err := ownerOf(dir)
	if os.Geteuid() != 0 || err != nil || uid == 0 {
		return nothing
	}

	wasRootOwned := map[string]bool{}
	_ = walkRootOwned(dir, func(_ *os.Root, name string) error { wasRootOwned[name] = true; return nil })

	return func(restored bool) error {
		// Files that root owned beforehand stay root's. But the marker exists only after an
		// interrupted restore, whose files must go to the owner too. Even then, lost+found is
		// root's.
		followsInterruptedRestore := restored && wasRootOwned[storage.RestoreMarker]
		return walkRootOwned(dir, func(root *os.Root, name string) error {
			isLeftover := followsInterruptedRestore && !strings.Contains(name, "lost+found")
			if wasRootOwned[name] && !isLeftover {
				return nil
			}
			return root.Lchown(name, uid, gid)
		})
	}
}

// ownerOf returns the owner of dir or, if it does not exist, of its nearest ancestor.
func ownerOf(dir string) (uid, gid int, err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return 0, 0, err
	}

	info, err := os.Stat(dir)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		info, err = os.Stat(dir)
	}
	if err != nil {
		return 0, 0, err
	}

	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(stat.Uid), int(stat.Gid), nil
	}
	return 0, 0, errors.ErrUnsupported
}

// walkRootOwned calls visit for dir and each file below it that belongs to root. It does not follow
// symbolic links out of dir.
func walkRootOwned(dir string, visit func(root *os.Root, name string) error) error {
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()

	return fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := root.Lstat(name)
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid == 0 {
			return visit(root, name)
		}
		return nil
	})
}
