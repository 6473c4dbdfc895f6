package storage

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metrics"
)

// slowWAL is a log with slow reads, which fail if the log is closed during the read.
type slowWAL struct {
	raft.LogStore
	reading, closed chan struct{}
}

func (w *slowWAL) read() error {
	w.reading <- struct{}{}
	select {
	case <-w.closed:
		return errors.New("closed during a read")
	case <-time.After(20 * time.Millisecond):
		return nil
	}
}

func (w *slowWAL) FirstIndex() (uint64, error)    { return 1, w.read() }
func (w *slowWAL) LastIndex() (uint64, error)     { return 1, w.read() }
func (w *slowWAL) GetLog(uint64, *raft.Log) error { return w.read() }

func (w *slowWAL) Close() error {
	close(w.closed)
	return nil
}

// Close waits for reads in progress, and later reads return an error.
func TestCloseWaitsForReaders(t *testing.T) {
	for name, read := range map[string]func(raft.LogStore) error{
		"FirstIndex": func(l raft.LogStore) error { _, err := l.FirstIndex(); return err },
		"LastIndex":  func(l raft.LogStore) error { _, err := l.LastIndex(); return err },
		"GetLog":     func(l raft.LogStore) error { return l.GetLog(1, new(raft.Log)) },
	} {
		t.Run(name, func(t *testing.T) {
			slow := &slowWAL{reading: make(chan struct{}), closed: make(chan struct{})}
			w := &sharedWAL{LogStore: slow, closer: slow}
			done := make(chan error)
			go func() { done <- read(w) }()
			<-slow.reading
			if err := w.Close(); err != nil {
				t.Error(err)
			}
			if err := <-done; err != nil {
				t.Error(err)
			}

			s := mustOpen(t, options(t, t.TempDir()))
			fill(t, s, 1, 1, 1)
			mustClose(t, s)
			if err := read(s.Log()); !errors.Is(err, wal.ErrClosed) {
				t.Errorf("read a closed store: %v", err)
			}
		})
	}
}

// slowReader pauses the first raft-wal reader after it has loaded the log's state.
type slowReader struct {
	metrics.NoOpCollector
	once           sync.Once
	paused, resume chan struct{}
}

func (r *slowReader) IncrementCounter(name string, _ uint64) {
	if name == "log_entries_read" {
		r.once.Do(func() {
			close(r.paused)
			<-r.resume
		})
	}
}

// Truncation does not wait for readers, and does not fail a reader that was paused across a
// rotation and the truncation.
func TestTruncateDuringRead(t *testing.T) {
	for name, c := range map[string]struct {
		lo, hi uint64
		want   error
	}{
		"entry deleted":  {1, 500, raft.ErrLogNotFound},
		"entry replaced": {201, 600, nil}, // A new leader has replaced the truncated entries.
	} {
		t.Run(name, func(t *testing.T) {
			slow := &slowReader{paused: make(chan struct{}), resume: make(chan struct{})}
			in, err := wal.Open(t.TempDir(), wal.WithSegmentSize(minSegmentSize), wal.WithMetricsCollector(slow))
			if err != nil {
				t.Fatal(err)
			}
			w := &sharedWAL{LogStore: in, closer: in}
			defer func() { _ = w.Close() }()
			s := &Store{log: &logStore{in: w, g: newGuard(options(t, "").withDefaults())}}
			fill(t, s, 1, 400, 200) // each batch fills a segment
			read := make(chan error)
			go func() { read <- s.Log().GetLog(400, new(raft.Log)) }()
			<-slow.paused
			fill(t, s, 401, 600, 200)
			if err := s.Log().DeleteRange(c.lo, c.hi); err != nil {
				t.Fatal(err)
			}
			if c.hi == 600 {
				fill(t, s, c.lo, c.hi, 200)
			}
			close(slow.resume)
			if err := <-read; !errors.Is(err, c.want) {
				t.Errorf("read: %v, want %v", err, c.want)
			}
		})
	}
}
