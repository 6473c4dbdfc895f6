package storage

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// sharedWAL makes it safe to close or truncate a raft-wal during concurrent reads. It works around
// two races in raft-wal v0.4.1: a reader panics if the log is closed just after the reader saw it
// open, and truncation closes segments that are in use by readers that started before the last
// rotation.
type sharedWAL struct {
	raft.LogStore
	closer
	reading    sync.RWMutex // read-locked by readers, write-locked by Close
	truncating sync.Mutex   // held during DeleteRange and while a read is retried
}

func (w *sharedWAL) FirstIndex() (uint64, error) {
	w.reading.RLock()
	defer w.reading.RUnlock()
	return w.LogStore.FirstIndex()
}

func (w *sharedWAL) LastIndex() (uint64, error) {
	w.reading.RLock()
	defer w.reading.RUnlock()
	return w.LogStore.LastIndex()
}

// GetLog retries a failed read once with truncation blocked, because a concurrent truncation may
// have caused the failure. The first attempt never waits for a truncation.
func (w *sharedWAL) GetLog(index uint64, out *raft.Log) error {
	w.reading.RLock()
	defer w.reading.RUnlock()
	err := w.LogStore.GetLog(index, out)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, wal.ErrClosed) {
		return err
	}
	w.truncating.Lock()
	defer w.truncating.Unlock()
	return w.LogStore.GetLog(index, out)
}

// DeleteRange waits only for readers that are retrying.
func (w *sharedWAL) DeleteRange(lo, hi uint64) error {
	w.truncating.Lock()
	defer w.truncating.Unlock()
	return w.LogStore.DeleteRange(lo, hi)
}

func (w *sharedWAL) Close() error {
	w.reading.Lock()
	defer w.reading.Unlock()
	return w.closer.Close()
}
