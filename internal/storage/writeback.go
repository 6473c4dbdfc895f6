package storage

import (
	"errors"
	"os"
	"time"
)

// writebackStep is the number of bytes that are flushed or truncated at a time.
const writebackStep = 1 << 20

// A writebackFile writes a large file in place and has the kernel flush it incrementally. Otherwise
// the final fsync would write the whole file at once and delay the WAL syncs that clients wait for.
type writebackFile struct {
	g *guard
	f *os.File
	// syncFD is a second descriptor for the same file, used for sync_file_range. The kernel reports
	// a writeback error once per descriptor, so using f would hide the error from the final fsync.
	syncFD *os.File
	// Byte counts: written to the file, submitted for writeback, and known to be flushed.
	size, submitted, flushed int64
}

// openWriteback opens or creates the file at path, without truncating it.
func openWriteback(g *guard, path string) (*writebackFile, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, fileMode)
	if err != nil {
		return nil, err
	}
	syncFD, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &writebackFile{g: g, f: f, syncFD: syncFD}, nil
}

// Write appends p. It blocks until writeback is at most two steps behind.
func (w *writebackFile) Write(p []byte) (n int, err error) {
	err = w.g.step("write a snapshot", func() error {
		n, err = w.f.Write(p)
		return err
	})
	w.size += int64(n)

	for w.size-w.submitted >= writebackStep {
		w.flush(w.submitted, false)
		w.submitted += writebackStep
		if w.submitted-w.flushed > writebackStep {
			w.flush(w.flushed, true)
			w.flushed += writebackStep
		}
	}
	return n, err
}

// flush starts the writeback of one step at offset off, and optionally waits for it. The final
// fsync reports any error.
func (w *writebackFile) flush(off int64, wait bool) {
	_ = w.g.timed("flush a snapshot", func() error {
		syncRange(w.syncFD, off, writebackStep, wait)
		return nil
	})
}

// truncate discards the old contents that follow the last byte written. It frees them in small
// steps, so that no single system call takes long.
func (w *writebackFile) truncate() error {
	info, err := w.f.Stat()
	if err != nil {
		return err
	}

	for size := info.Size(); size > w.size; {
		size = max(w.size, size-writebackStep)
		if err := w.g.step("truncate "+w.f.Name(), func() error { return w.f.Truncate(size) }); err != nil {
			return err
		}
		time.Sleep(time.Millisecond) // makes a stall of the WAL's syncs less likely, but does not prevent it
	}
	return nil
}

// Close closes the file without syncing it.
func (w *writebackFile) Close() error { return errors.Join(w.f.Close(), w.syncFD.Close()) }
