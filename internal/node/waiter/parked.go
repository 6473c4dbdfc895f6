package waiter

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A blocked goroutine costs 8 to 16 KiB of stack, but gets its grant about 30 µs sooner than a new
// one. So the first waiters keep theirs, and the rest are parked.
const defaultParkAfter = 100

// Parked is a request that waits without a goroutine. The caller must call End exactly once,
// usually from the function passed to Wake.
type Parked struct {
	manager *Manager
	ctx     context.Context //nolint:containedctx // the wait outlives the call that started it
	waiter  *waiter
	stops   []func() bool // cancel the other reasons to wake
}

// Wake arranges for f to be called once, in a new goroutine, when End should be called. It must be
// called at most once.
func (p *Parked) Wake(f func()) {
	m, w := p.manager, p.waiter
	wake := func() { m.registry.wake(w) }
	p.stops = append(p.stops, context.AfterFunc(p.ctx, wake))
	timeout := w.timeout()
	deadline := w.start.Add(timeout)
	if timeout >= 0 { // if the result is late, End waits for it
		p.stops = append(p.stops, time.AfterFunc(time.Until(deadline), wake).Stop)
	}
	m.registry.onWake(w, f)
	// Any of these may have happened before f was registered.
	if p.ctx.Err() != nil || timeout >= 0 && time.Until(deadline) <= 0 || m.checkDraining() != nil {
		wake()
	}
}

// End completes the request as Acquire would have, blocking if there is no result yet.
func (p *Parked) End(out *locktable.Outcome) error {
	for _, stop := range p.stops {
		stop()
	}
	return p.manager.finishWait(p.ctx, p.waiter, out)
}
