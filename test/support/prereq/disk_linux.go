package prereq

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// TempDirOnDisk skips a test that needs persistent storage if the directory for temporary files is in
// memory or on an overlay file system. It skips in every tier, because no package can change that.
func TempDirOnDisk(t testing.TB) {
	t.Helper()
	var info unix.Statfs_t
	if err := unix.Statfs(os.TempDir(), &info); err != nil {
		t.Fatal(err)
	}

	switch uint32(info.Type) {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC:
		t.Skipf("%s is not on a disk; set TMPDIR to a directory that is", os.TempDir())
	}
}
