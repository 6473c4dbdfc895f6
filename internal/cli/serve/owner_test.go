package serve

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestFilesOfAnotherUser(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no Unix file owners")
	}
	theirs := "/" // unless this is root
	if os.Geteuid() == 0 {
		theirs = filepath.Join(t.TempDir(), "data")
		if err := os.Mkdir(theirs, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chown(theirs, 4242, 4242); err != nil {
			t.Skip(err)
		}
	}
	s := &Cmd{}
	for path, dir := range map[string]string{theirs: theirs, filepath.Join(theirs, "log", "1"): theirs, filepath.Join(theirs, "new"): filepath.Join(theirs, "new")} {
		todo := "chown -R "
		if dir != theirs { // the directory does not exist
			todo = "install -d "
		}
		s.DataDir = dir
		err := s.withOwner(&fs.PathError{Op: "open", Path: path, Err: fs.ErrPermission})
		if !strings.Contains(err.Error(), theirs+" belongs to ") || !strings.Contains(err.Error(), todo) || !strings.HasSuffix(err.Error(), " "+dir) {
			t.Errorf("%s: %v", path, err)
		}
	}
	mine := &fs.PathError{Op: "open", Path: t.TempDir(), Err: fs.ErrPermission}
	if err := s.withOwner(mine); err != error(mine) {
		t.Errorf("for a file of this user, got %v", err)
	}
}

// A container's user often has no name.
func TestUserWithoutNameIsANumberInCommands(t *testing.T) {
	const id = 1000650000
	if name, argument := userName(id), userArgument(id); name != "user 1000650000" || argument != "1000650000" {
		t.Errorf("got the name %q and the argument %q", name, argument)
	}
}
