package client

import (
	"context"
	"errors"
)

// This file keeps a function that has stopped early from completing its task.
//
// A function that is told to stop often returns nil, although it is half done. For example, it leaves
// its loop after 9 of 100 items, or logs the cancellation of each remaining one. But a function that
// cannot have heard the request has finished its work, and a retry would repeat it. The claim
// therefore records what the function has looked at. The client's own code must not look in its
// place: it reads the claim's validity instead.

var errStoppedEarly = errors.New("the function was told to stop, so its return is no success")

// workContext is the context of a task's function.
type workContext struct {
	context.Context
	claim *Claim
}

// Done can tell the function to stop at any later time, directly or through a derived context.
func (w workContext) Done() <-chan struct{} {
	w.claim.doneCalls.Add(1)
	return w.Context.Done()
}

func (w workContext) Err() error { return w.claim.noteHeard(w.Context.Err()) }

// workKey is the context key for what a claim's workContext wraps.
type workKey struct{ claim *Claim }

func (w workContext) Value(key any) any {
	if key == (workKey{w.claim}) {
		return w.Context
	}
	return w.Context.Value(key)
}

// unwatched returns a context like ctx, which the client can watch without that counting for the
// function. ctx may be the workContext, or wrap it, as for a tracing span.
//
// Only a call of Done shows whether a wrapper passes the cancellation on, so unwatched makes one, and
// takes it off the count. It does so only while the count is zero. A wrapper might otherwise return a
// channel that it has got earlier, and a call of the function would be taken off instead.
func (c *Claim) unwatched(ctx context.Context) context.Context {
	work, ok := ctx.Value(workKey{c}).(context.Context)
	if !ok {
		return ctx
	}

	c.probing.Lock()
	defer c.probing.Unlock()
	if c.doneCalls.Load() > 0 || ctx.Done() != work.Done() {
		return ctx
	}
	c.doneCalls.Add(-1)
	return withValuesOf{Context: work, values: ctx}
}

// withValuesOf is a context whose values come from another.
type withValuesOf struct {
	context.Context
	values context.Context
}

func (w withValuesOf) Value(key any) any { return w.values.Value(key) }

// noteHeard returns its argument, which is a reason to stop or nil, and records that the function
// learns of that reason.
func (c *Claim) noteHeard(reason error) error {
	if reason != nil {
		c.heardStop.Store(true)
	}
	return reason
}

// rejectEarlyReturn returns an error if the function that has just returned has heard a request to
// stop. ctx is what its workContext wraps.
func (c *Claim) rejectEarlyReturn(ctx context.Context) error {
	heard := c.heardStop.Load()
	switch {
	case ctx.Err() != nil && (heard || c.doneCalls.Load() > 0):
		return both(errStoppedEarly, contextError(ctx))
	case heard: // the end of the claim reaches ctx a moment later
		return both(errStoppedEarly, c.validity.check())
	}
	return nil
}
