package storage

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// checkPlatform returns an error if this OS cannot store data durably.
func checkPlatform() error { return nil }

// fdatasync flushes f. On macOS, File.Sync uses F_FULLFSYNC, which also flushes the disk's cache.
func fdatasync(f *os.File) error { return f.Sync() }

// syncIsDurable reports whether syncing f flushes the disk's cache. File.Sync falls back to plain
// fsync on file systems without F_FULLFSYNC, such as network file systems.
func syncIsDurable(f *os.File) bool {
	_, err := unix.FcntlInt(f.Fd(), unix.F_FULLFSYNC, 0)
	return !errors.Is(err, unix.ENOTSUP)
}

// fallocate does nothing on macOS. Writing the zeros allocates the blocks.
func fallocate(*os.File, int64, int64) error { return nil }

// syncRange does nothing, because macOS has no sync_file_range. The final fsync writes everything.
func syncRange(*os.File, int64, int64, bool) {}

// blockSize returns the unit in which st counts blocks.
func blockSize(st *unix.Statfs_t) int64 { return int64(st.Bsize) }
