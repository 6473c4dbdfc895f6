package storage

import "os"

// A fileSystem makes the calls that decide what survives a power loss, and the log's reads. Tests
// replace it to see which data has been synced, and to interrupt or pause a call.
type fileSystem interface {
	// ReadAt fills p from offset off of f.
	ReadAt(f *os.File, p []byte, off int64) error
	// WriteAt writes all of p at offset off of f.
	WriteAt(f *os.File, p []byte, off int64) error
	// Sync is fsync, for a file or a directory.
	Sync(f *os.File) error
	// SyncData is fdatasync, which suffices if the size and the blocks of f are already durable.
	SyncData(f *os.File) error
	Rename(from, to string) error
}

// osFileSystem is the fileSystem of the operating system.
type osFileSystem struct{}

func (osFileSystem) ReadAt(f *os.File, p []byte, off int64) error {
	_, err := f.ReadAt(p, off)
	return err
}

func (osFileSystem) WriteAt(f *os.File, p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	return err
}

func (osFileSystem) SyncData(f *os.File) error    { return fdatasync(f) }
func (osFileSystem) Sync(f *os.File) error        { return f.Sync() }
func (osFileSystem) Rename(from, to string) error { return os.Rename(from, to) }
