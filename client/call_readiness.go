package client

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// searchReuse is how long the result of a search for a ready node is reused. An outage reaches all
// watches at once, and each would otherwise open a connection to every endpoint.
const searchReuse = time.Second

// readySearch is the result of a search for a ready node.
type readySearch struct {
	found      *endpoint // nil if no node was ready
	started    instant
	reuseUntil instant
}

// sharedSearch returns the result of a recent search, or of a new one. It finds nothing if ctx ends
// first.
func (c *Client) sharedSearch(ctx context.Context) readySearch {
	select {
	case c.searchTurn <- struct{}{}:
		defer func() { <-c.searchTurn }()
	case <-ctx.Done():
		return readySearch{}
	}

	started := c.clock.now()
	if started < c.lastSearch.reuseUntil {
		return c.lastSearch
	}

	found := c.findReady(ctx)
	if ctx.Err() != nil {
		return readySearch{}
	}
	c.lastSearch = readySearch{found: found, started: started, reuseUntil: c.clock.now().add(searchReuse)}
	return c.lastSearch
}

// findReady asks all endpoints for /readyz, and returns the first that is ready. It returns nil
// if none says so within the try timeout.
func (c *Client) findReady(ctx context.Context) *endpoint {
	ctx, cancel := context.WithTimeout(ctx, c.config.tryTimeout)
	defer cancel()

	// The header keeps the probe from using up a fault in an application's test; see ddtest.
	header := map[string]string{"Readiness-Probe": "1"}
	probe := request{method: http.MethodGet, path: "/readyz", header: header}
	saysOK := checkForRoute(probe.method, probe.path)

	var ready atomic.Pointer[endpoint]
	var probes sync.WaitGroup
	for _, to := range c.balancer.endpoints {
		probes.Go(func() {
			// Only a new connection lets a load balancer choose another node. An unready node also
			// closes the probe's connection, which should not be one that renewals rely on.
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

// probeInterval is the least time between two probes of leaveUnreadyNode. Each costs a handshake.
const probeInterval = 5 * time.Second

// leaveUnreadyNode reacts to the error "unavailable", without blocking.
//
// A client's only address may be a load balancer that moves only new connections off a partitioned
// node. The client keeps its connections until a new one has reached a ready node, because after a
// loss of quorum the old ones are the first to work again.
func (c *Client) leaveUnreadyNode() {
	if c.balancer.size() > 1 || !c.hasOwnTransport {
		return
	}

	now := c.clock.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now < c.nextProbe {
		return
	}
	c.nextProbe = now.add(probeInterval)

	c.running.spawn(func() {
		if ready := c.findReady(c.ctx); ready != nil {
			c.replaceAllConnections(ready, now)
		}
	})
}
