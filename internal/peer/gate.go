package peer

import (
	"context"
	"sync"
)

// A semaphore limits the number of calls in flight and their total size. Waiters are served in FIFO
// order.
type gate struct {
	mu      sync.Mutex // guards the fields below
	calls   int        // available calls
	bytes   int        // available bytes
	waiting []*entrant
}

type entrant struct {
	bytes int
	in    chan struct{} // closed when the waiter has acquired its capacity
}

func newGate(calls, bytes int) *gate { return &gate{calls: calls, bytes: bytes} }

// acquire blocks until there is capacity for one call of n bytes, or until ctx is done. n must not
// exceed the total capacity.
func (g *gate) enter(ctx context.Context, n int) error {
	g.mu.Lock()
	if len(g.waiting) == 0 && g.fitsLocked(n) {
		g.takeLocked(n)
		g.mu.Unlock()
		return nil
	}
	e := &entrant{bytes: n, in: make(chan struct{})}
	g.waiting = append(g.waiting, e)
	g.mu.Unlock()
	select {
	case <-e.in:
		return nil
	case <-ctx.Done():
		g.giveUp(e)
		return cause(ctx)
	}
}

// release returns the capacity of one call of n bytes.
func (g *gate) leave(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls++
	g.bytes += n
	g.admitLocked()
}

func (g *gate) fitsLocked(n int) bool { return g.calls > 0 && g.bytes >= n }

func (g *gate) takeLocked(n int) {
	g.calls--
	g.bytes -= n
}

func (g *gate) admitLocked() {
	for len(g.waiting) > 0 && g.fitsLocked(g.waiting[0].bytes) {
		e := g.waiting[0]
		g.waiting[0] = nil
		g.waiting = g.waiting[1:]
		g.takeLocked(e.bytes)
		close(e.in)
	}
}

// abandon removes e from the queue. If e has just been granted, it releases that capacity instead.
func (g *gate) giveUp(e *entrant) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, w := range g.waiting {
		if w == e {
			g.waiting = append(g.waiting[:i], g.waiting[i+1:]...)
			g.admitLocked() // the next waiters may need less
			return
		}
	}
	g.calls++
	g.bytes += e.bytes
	g.admitLocked()
}
