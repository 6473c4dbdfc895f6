package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// withOwner adds the file's owner and a fix to a permission error. The usual cause is that the
// server was once started with sudo.
func (s *Cmd) withOwner(err error) error {
	pathErr := (*fs.PathError)(nil)
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &pathErr) {
		return err
	}

	// The file may be missing or out of reach, so walk up to the first path whose owner is known.
	for path := pathErr.Path; ; path = filepath.Dir(path) {
		owner, serverUser, ok := owners(path)
		switch {
		case ok && owner == serverUser:
			return err
		case ok && !exists(s.DataDir):
			return fmt.Errorf("%w: %s belongs to %s, but the server runs as %s; create the directory with: install -d -o %s %s",
				err, path, userName(owner), userName(serverUser), userArgument(serverUser), cmdutil.ShellQuote(s.DataDir))
		case ok:
			return fmt.Errorf("%w: %s belongs to %s, but the server runs as %s; fix the ownership with: chown -R %s %s",
				err, path, userName(owner), userName(serverUser), userArgument(serverUser), cmdutil.ShellQuote(s.DataDir))
		case path == filepath.Dir(path):
			return err
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// userName names a user in a sentence.
func userName(id uint32) string {
	if u, err := user.LookupId(fmt.Sprint(id)); err == nil {
		return u.Username
	}
	return fmt.Sprint("user ", id)
}

// userArgument names a user in a shell command.
func userArgument(id uint32) string {
	if u, err := user.LookupId(fmt.Sprint(id)); err == nil {
		return cmdutil.ShellQuote(u.Username)
	}
	return fmt.Sprint(id)
}
