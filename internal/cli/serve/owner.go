package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
)

// withOwner adds the file's owner and a fix to a permission error. The usual cause is that the
// server was once started with sudo.
func (s *Cmd) withOwner(err error) error {
	path := (*fs.PathError)(nil)
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &path) {
		return err
	}
	for at := path.Path; ; at = filepath.Dir(at) {
		owner, me, ok := owners(at)
		switch {
		case ok && owner == me:
			return err
		case ok && !exists(s.DataDir):
			return fmt.Errorf("%w: %s belongs to %s, but the server runs as %s; create the directory with: install -d -o %s %s", err, at, userName(owner), userName(me), userName(me), s.DataDir)
		case ok:
			return fmt.Errorf("%w: %s belongs to %s, but the server runs as %s; fix the ownership with: chown -R %s %s", err, at, userName(owner), userName(me), userName(me), s.DataDir)
		case at == filepath.Dir(at):
			return err
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func userName(id uint32) string {
	number := strconv.FormatUint(uint64(id), 10)
	if u, err := user.LookupId(number); err == nil {
		return u.Username
	}
	return "user " + number
}
