//go:build unix

package cli_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

const otherUser = 12345

// Files that root restores into another user's directory must belong to that user.
func TestRootLeavesFilesToTheOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("changing file owners needs root")
	}
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("acquire", "x").check(exitcode.OK, "acquired")
	file := filepath.Join(t.TempDir(), "b")
	s.client("backup", file).check(exitcode.OK, "backed up")
	home := t.TempDir()
	if err := os.Chown(home, otherUser, otherUser); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(home, "data")
	doubledutch(t, "restore", file, "--data-dir", dir).check(exitcode.OK, "restored")
	checkOwner(t, dir)

	// A restore that was killed has not transferred its files.
	killed := t.TempDir()
	must(t,
		os.Chown(killed, otherUser, otherUser),
		os.WriteFile(filepath.Join(killed, "LOCK"), nil, 0o600),
		os.WriteFile(filepath.Join(killed, "restoring"), nil, 0o600),
		os.Mkdir(filepath.Join(killed, "log"), 0o700))
	doubledutch(t, "restore", file, "--data-dir", killed).check(exitcode.OK, "restored")
	checkOwner(t, killed)
}

func checkOwner(t *testing.T, dir string) {
	t.Helper()
	if err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != otherUser {
			t.Errorf("%s does not belong to the owner of the directory", path)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
}
