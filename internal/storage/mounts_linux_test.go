package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// mount mounts a file system on dir. It skips the test under -short, or if that is not permitted.
func mount(t *testing.T, dir, kind, data string) {
	t.Helper()
	if testing.Short() {
		t.Skip("mounts a file system")
	}
	if err := syscall.Mount(kind, dir, kind, 0, data); err != nil {
		t.Skipf("SKIP: cannot mount %s here: %v", kind, err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// A data directory inside a container image is in a lower overlayfs layer, whose directories cannot
// be renamed.
func TestDataDirectoryInOverlayLowerLayer(t *testing.T) {
	disk := t.TempDir()
	mount(t, disk, "tmpfs", "")
	lower, upper, work, dir := filepath.Join(disk, "lower"), filepath.Join(disk, "upper"), filepath.Join(disk, "work"), filepath.Join(disk, "data")
	for _, path := range []string{upper, work, dir} {
		if err := os.Mkdir(path, dirMode); err != nil {
			t.Fatal(err)
		}
	}
	s := mustOpen(t, options(t, lower))
	fill(t, s, 1, 500, 7)
	for i := range uint64(retainedSnapshots) {
		snapshot(t, s, 100+i, []byte("from the image"))
	}
	mustClose(t, s)
	mount(t, dir, "overlay", fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", lower, upper, work))

	s = mustOpen(t, options(t, dir))
	fill(t, s, 501, 1000, 7)
	for i := range uint64(2 * retainedSnapshots) {
		snapshot(t, s, 600+i, []byte("new"))
	}
	list, err := s.Snapshots().List()
	if err != nil || len(list) != retainedSnapshots || list[0].Index != 600+2*retainedSnapshots-1 {
		t.Fatalf("snapshots: %v, %v", list, err)
	}
	mustClose(t, s)
	checkLog(t, mustOpen(t, options(t, dir)), 1, 1000)
}

// Segments are renamed between log/ and reserve/. If that is impossible, Open must fail, rather
// than a rotation hours later.
func TestLogOnAnotherFileSystem(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	if err := os.Mkdir(log, dirMode); err != nil {
		t.Fatal(err)
	}
	mount(t, log, "tmpfs", "")
	if _, err := Open(options(t, dir)); err == nil || !strings.Contains(err.Error(), "different file systems") {
		t.Fatalf("opened with a log on another file system: %v", err)
	}
}
