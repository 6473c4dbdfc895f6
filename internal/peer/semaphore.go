package peer

import (
	"context"
	"sync"
)

// A semaphore limits the number of calls in flight and their total size. Waiters are served in FIFO
// order.
type semaphore struct {
	mu      sync.Mutex // guards the fields below
	calls   int        // available calls
	bytes   int        // available bytes
	waiting []*waiter
}

type waiter struct {
	bytes   int
	granted chan struct{} // closed when the waiter has acquired its capacity
}

func newSemaphore(calls, bytes int) *semaphore { return &semaphore{calls: calls, bytes: bytes} }

// acquire blocks until there is capacity for one call of size bytes, or until ctx is done. size
// must not exceed the total capacity.
func (s *semaphore) acquire(ctx context.Context, size int) error {
	s.mu.Lock()
	if len(s.waiting) == 0 && s.fitsLocked(size) {
		s.takeLocked(size)
		s.mu.Unlock()
		return nil
	}

	w := &waiter{bytes: size, granted: make(chan struct{})}
	s.waiting = append(s.waiting, w)
	s.mu.Unlock()

	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
		s.abandon(w)
		return cause(ctx)
	}
}

// release returns the capacity of one call of size bytes.
func (s *semaphore) release(size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	s.bytes += size
	s.admitLocked()
}

func (s *semaphore) fitsLocked(size int) bool { return s.calls > 0 && s.bytes >= size }

func (s *semaphore) takeLocked(size int) {
	s.calls--
	s.bytes -= size
}

func (s *semaphore) admitLocked() {
	for len(s.waiting) > 0 && s.fitsLocked(s.waiting[0].bytes) {
		w := s.waiting[0]
		s.waiting[0] = nil
		s.waiting = s.waiting[1:]
		s.takeLocked(w.bytes)
		close(w.granted)
	}
}

// abandon removes w from the queue. If w has just been granted, it releases that capacity instead.
func (s *semaphore) abandon(w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, queued := range s.waiting {
		if queued == w {
			s.waiting = append(s.waiting[:i], s.waiting[i+1:]...)
			s.admitLocked() // the next waiters may need less
			return
		}
	}

	s.calls++
	s.bytes += w.bytes
	s.admitLocked()
}
