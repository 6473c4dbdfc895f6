package client

import (
	"context"
	"errors"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/throttle"
)

// This file applies the client's window (internal/throttle) to its requests:
//
//   - The first request of an ordinary acquire waits for a place. Later polls keep what the server has
//     already accepted. Candidates, task claims and acquires with a head start should not wait behind
//     bulk work.
//   - The client cannot tell a long poll from a slow response. An acquire that takes the last place
//     therefore only joins the lock's queue, and then waits outside the window. Otherwise, waiters
//     would fill the window, and delay their own holder if it needs a second lock.
//   - A release never waits. It occupies a place unless an idle connection serves it at once, or else
//     acquires would outpace their releases, which would pile up and prolong the overload.
//   - Renewals and all other requests ignore the window.

// admittedRequest returns the next request of an acquire. The first one waits for a place in the
// window, and the caller must then call leaveWindow.
func (a *acquisition) admittedRequest(ctx context.Context) (*request, error) {
	if a.wasAdmitted || a.body.HeadStart > 0 || a.opts.candidate {
		return a.nextRequest(), nil
	}

	window := a.client.window
	mustWait := !window.TryEnter()
	if mustWait {
		if err := a.awaitPlace(ctx); err != nil {
			return nil, err
		}
	}
	a.wasAdmitted = true
	a.place = windowPlace{window: window, entered: a.client.clock.now()}
	if window.IsFull() || window.IsBusy() { // at a busy cluster, the window may shrink at any time
		a.waits.extraPoll = joinPoll
	}

	req := a.nextRequest()
	req.place = &a.place
	req.wasHeldBack = mustWait
	if mustWait && req.retryTimeout > 0 {
		waited := a.place.entered.sub(a.waits.began)
		req.retryTimeout = max(req.retryTimeout-waited, 0)
	}
	return req, nil
}

// awaitPlace waits until the window admits the acquire, its time is up, or ctx or its session ends.
func (a *acquisition) awaitPlace(ctx context.Context) error {
	session := a.opts.session
	if session != nil {
		var cancel context.CancelFunc
		ctx, cancel = session.validity.with(ctx)
		defer cancel()
	}

	err := a.client.window.Enter(ctx, a.holdBackLimit(ctx))
	if session != nil {
		if ended := session.validity.check(); ended != nil {
			if err == nil {
				a.client.window.Vacate()
			}
			return ended
		}
	}

	switch {
	case errors.Is(err, throttle.ErrHeldBack):
		return both(ErrUnavailable, err)
	case err != nil:
		return contextError(ctx)
	}
	return nil
}

// holdBackLimit returns how long the acquire may wait for a place. Within the limits of
// call.deadline and of ctx, it leaves a second for the response, or a third of a shorter limit.
func (a *acquisition) holdBackLimit(ctx context.Context) time.Duration {
	cfg := &a.client.config
	limit := maxWait
	if cfg.retryTimeout >= 0 {
		limit = min(limit, cfg.retryTimeout)
	}

	onlyRetryTimeoutApplies := a.opts.try && cfg.retryTimeoutSet
	if a.waits.timeout >= 0 && !onlyRetryTimeoutApplies {
		afterWait := min(a.waits.timeout, maxWait) + finalResponseWait
		limit = min(limit, max(afterWait, cfg.tryTimeout))
	}
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline))
	}
	return limit - min(limit/3, finalResponseWait)
}

// leaveWindow frees the place of req, if it still has one. isQueued means that the response was a
// queue position, so that the server has held the request for its whole poll.
func (a *acquisition) leaveWindow(req *request, res *result, isQueued bool) {
	now := a.client.clock.now()
	if isQueued {
		now = now.add(-req.serverWait)
	}
	if isQueued && req.serverWait == joinPoll {
		a.client.window.Widen() // or every turn at a contended lock would take two requests
	}
	req.place.leave(now, res.err == nil)
}
