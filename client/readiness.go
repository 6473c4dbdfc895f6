package client

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
)

// findReady asks all endpoints for /readyz, and returns the first that is ready. It returns nil
// if none says so within the try timeout.
func (c *Client) findReady(ctx context.Context) *endpoint {
	ctx, cancel := context.WithTimeout(ctx, c.config.tryTimeout)
	defer cancel()

	probe := request{method: http.MethodGet, path: "/readyz"}
	saysOK := checkForRoute(probe.method, probe.path)

	var ready atomic.Pointer[endpoint]
	var probes sync.WaitGroup
	for _, to := range c.balancer.endpoints {
		probes.Go(func() {
			// Only a new connection lets a load balancer choose another node. An unready node also
			// closes the probe's connection, which must not be one that renewals rely on.
			separate := &endpoint{base: to.base, conns: to.conns.Separate()}
			defer separate.conns.Close()

			attempt := c.newAttempt(separate)
			got := c.sendAttempt(ctx, new(probe.outgoing(attempt.bearer)), attempt)
			if got.response != nil && saysOK(got.response.body) {
				ready.CompareAndSwap(nil, to)
				cancel()
			}
		})
	}
	probes.Wait()
	return ready.Load()
}
