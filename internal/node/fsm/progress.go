package fsm

import (
	"context"
	"sync"
	"time"
)

// AppliedIndex returns the index of the last applied command entry or snapshot.
func (f *FSM) AppliedIndex() uint64 { return f.applied.Load() }

// SinceApplied returns the time since an entry or a snapshot was last applied.
func (f *FSM) SinceApplied() time.Duration {
	return time.Since(f.created) - time.Duration(f.appliedAt.Load())
}

// progress holds the callers of AwaitApplied.
type progress struct {
	mu      sync.Mutex               // guards waiting
	waiting map[chan struct{}]uint64 // the index at which each channel is closed
}

// AwaitApplied blocks until all entries up to index are applied, or ctx ends.
func (f *FSM) AwaitApplied(ctx context.Context, index uint64) error {
	if f.AppliedIndex() >= index {
		return nil
	}

	progress, reached := &f.progress, make(chan struct{})
	progress.mu.Lock()
	if progress.waiting == nil {
		progress.waiting = make(map[chan struct{}]uint64)
	}
	progress.waiting[reached] = index
	progress.mu.Unlock()
	defer func() {
		progress.mu.Lock()
		defer progress.mu.Unlock()
		delete(progress.waiting, reached)
	}()

	if f.AppliedIndex() >= index { // it may have been applied before the channel was registered
		return nil
	}
	select {
	case <-reached:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// advance records that all entries up to index are applied, and wakes the callers waiting for that.
func (f *FSM) advance(index uint64) {
	f.applied.Store(index)
	f.appliedAt.Store(int64(time.Since(f.created)))

	f.progress.mu.Lock()
	defer f.progress.mu.Unlock()
	for reached, awaited := range f.progress.waiting {
		if awaited <= index {
			close(reached)
			delete(f.progress.waiting, reached)
		}
	}
}
