package client

import (
	"context"
	"errors"
)

// This file keeps a retry from starting beside a function that has lost its claim.
//
// For example, the only server is down for a minute, and a claim has a TTL of 30 s. The client
// cannot tell that from a partition, so it reports the claim as lost, and cancels the function's
// context. But the server's clock has stopped during the outage, and it still has the claim when it
// comes back. If the function is slow to stop and the renewals had ended, the claim would expire,
// and another client would run the task at the same time.

// retriesPerInterval is how many renewals of a lost claim fit into its usual interval between
// renewals, if they are all rejected at once.
const retriesPerInterval = 8

// holdOffRetry renews the claim even after it has been lost for want of a renewal, until stop is
// called. The claim stays lost.
func (c *Claim) holdOffRetry() (stop func()) {
	ctx, cancel := context.WithCancel(c.client.closing)
	stopped := make(chan struct{})

	c.client.running.spawn(func() {
		defer close(stopped)
		select {
		case <-ctx.Done():
		case <-c.validity.context().Done():
			if errors.Is(c.validity.check(), errNotRenewed) {
				c.renewAfterLoss(ctx)
			}
		}
	})

	return func() {
		cancel()
		<-stopped
	}
}

// renewAfterLoss renews until ctx is done, the server says that the claim has ended, or the maximum
// holding time is over.
func (c *Claim) renewAfterLoss(ctx context.Context) {
	interval := c.renewals.ttl / 3
	for {
		now := c.client.clock.now()
		uselessAfter := c.validity.capAtMaxHold(now.add(interval))
		if uselessAfter <= now {
			return
		}

		res := c.renew(ctx, uselessAfter, func(instant, *grantResponse) {})
		if res.problem != nil && res.problem.Is(ErrLost) {
			return
		}

		pause := interval
		if res.response == nil {
			pause = max(interval/retriesPerInterval, minPause)
		}
		if !sleep(ctx, pause) {
			return
		}
	}
}
