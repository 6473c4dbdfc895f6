package client

import (
	"errors"
	"time"
)

// This file keeps renewals at the node where they have a connection of their own
// (internal/transport/pool_reserved.go). In an overload, other requests time out and move to another
// node. A renewal that followed them would need a new connection, which the cluster then accepts
// last.

// preferredForRenewal returns the endpoint for the next attempt of a renewal, or nil if the balancer
// should pick one.
//
// The first attempt goes to the node that served the last renewal. After a timeout, the renewal
// returns to that node if a reserved connection has become idle there. For example, two renewals
// coincide, and the second must connect. While its handshake waits at the overloaded node, the first
// gets its response, and leaves a connection that is known to work.
func (c *call) preferredForRenewal() *endpoint {
	last := c.client.renewsAt.Load()
	if last == nil || !c.request.isRenewal() {
		return nil
	}

	if isFirstAttempt := c.failures.latest == nil && len(c.open) == 0; isFirstAttempt {
		return last
	}
	if !c.hadTimeout || isResponse(c.failures.latest[last]) {
		return nil
	}
	if !last.conns.HasIdleReserved(time.Duration(c.began)) {
		return nil
	}
	return last
}

// isResponse reports whether an attempt has failed with a response, from DoubleDutch or a proxy.
func isResponse(failure error) bool {
	_, rejected := errors.AsType[*Problem](failure)
	noResponse, ok := errors.AsType[*noResponseError](failure)
	return rejected || (ok && noResponse.foreign)
}

// withoutReserved returns r for a retry, which for a release must not take a reserved connection.
// Those may all be dead.
func (r *request) withoutReserved() *request {
	if !r.endsRenewals {
		return r
	}

	retry := *r
	retry.endsRenewals = false
	return &retry
}

// leaderFor returns the leader if the first attempt of req should go there, and nil otherwise.
func (c *Client) leaderFor(req *request) *endpoint {
	if !req.prefersLeader() {
		return nil
	}

	leader := c.balancer.leader.Load()
	if last := c.renewsAt.Load(); req.isRenewal() && last != nil && last != leader {
		return nil
	}
	return leader
}
