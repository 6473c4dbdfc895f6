package client

import (
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/throttle"
)

// This file connects a call to the client's window. acquire_throttling.go says which requests wait
// for a place.

// windowPlace is the place of an acquire in the client's window. The zero value is no place.
type windowPlace struct {
	window  *throttle.Window // nil once the place is free
	entered instant
}

// leave frees the place, unless it is free already. p may be nil.
func (p *windowPlace) leave(now instant, responded bool) {
	if p != nil && p.window != nil {
		p.window.Leave(now.sub(p.entered), responded)
		p.window = nil
	}
}

// vacate is like leave, for an acquire whose duration says nothing about the load.
func (p *windowPlace) vacate() {
	if p != nil && p.window != nil {
		p.window.Vacate()
		p.window = nil
	}
}

// updateWindow tells the window what an attempt has learned about the load.
func (c *call) updateWindow(got attemptResult) {
	if got.attempt.atBusyServer {
		c.client.window.NoteBusy()
	}
	if got.problem != nil && got.problem.Status == http.StatusTooManyRequests {
		// The retries at a full queue or a quota must not block other acquires.
		c.request.place.vacate()
	}
}

// congestedTimeLeft returns how much longer an attempt at a busy cluster may run alone. A retry would
// add to the overload, so it waits until the endpoint has been silent for a third of the try timeout.
// At the latest, it leaves a third for another endpoint. If the time for retries is shorter than the
// try timeout, the thirds are of that time.
func (c *call) congestedTimeLeft(attempt *attempt) time.Duration {
	limit := c.client.config.tryTimeout
	if c.request.isRelease() {
		limit = min(limit, releaseTimeout)
	} else if retryTimeout := c.client.config.retryTimeout; retryTimeout > 0 {
		limit = min(limit, retryTimeout)
	}

	third := limit / 3
	silentSince := max(attempt.sent, c.client.balancer.lastResponse(attempt.to))
	retryAt := min(silentSince.add(third), attempt.sent.add(2*third))
	return retryAt.sub(c.client.clock.now())
}
