package client

import (
	"errors"
	"slices"
	"time"
)

// This file chooses the node for the keeper's requests, and decides when to leave it.
//
// An overloaded node serves renewals on open connections first, and accepts new connections last.
// The keeper therefore stays at the node that has renewed last, even if the application's requests
// time out there and move on.
//
// For example, two requests overlap at such a node. The first has the keeper's only connection, and
// gets its response. The second waits for a new connection, and becomes overdue. But the node has
// renewed something since that one was sent, so its leases go to the same node again, on the
// connection that works.

// keeperIdleTimeout is how long the keeper's idle connections stay open. After that, its node has no
// advantage over the application's.
const keeperIdleTimeout = 45 * time.Second

// nodeChoice is the node for the keeper's next request. It is guarded by the keeper's mutex.
type nodeChoice struct {
	balancer *balancer
	current  *endpoint
	idleAt   instant // from then on, current no longer counts

	renewedAt     map[*endpoint]instant // when each node's last renewal arrived
	newestRenewal instant               // when the newest request that has renewed something was sent
	metSilence    bool                  // a request has been overdue since the last renewal
}

// choose returns the node for a request that is sent now.
func (n *nodeChoice) choose(now instant) *endpoint {
	if now >= n.idleAt {
		n.current = n.balancer.leader.Load()
	}
	if n.current == nil {
		n.current, _ = n.balancer.pick(func(*endpoint) endpointState { return ordinary })
	}
	n.idleAt = now.add(keeperIdleTimeout)
	return n.current
}

// noteRenewal records that a request has renewed something. The late response of a slow node does not
// bring the keeper back from one that has served a newer request.
func (n *nodeChoice) noteRenewal(renewed *attempt, now instant) {
	n.renewedAt[renewed.to] = now
	n.metSilence = false
	if renewed.sent >= n.newestRenewal {
		n.newestRenewal = renewed.sent
		n.current = renewed.to
	}
}

// leave moves on from the node of a request that has failed or is overdue, and returns true, unless
// that node has renewed something since the request was sent.
func (n *nodeChoice) leave(failed *attempt) bool {
	if renewedAt, hasRenewed := n.renewedAt[failed.to]; hasRenewed && renewedAt >= failed.sent {
		return false
	}

	if all := n.balancer.endpoints; n.current == failed.to {
		n.current = all[(slices.Index(all, failed.to)+1)%len(all)]
	}
	return true
}

// judgeLocked reports whether a request that has failed or is overdue makes the keeper leave its
// node. Each request has only one say.
func (k *keeper) judgeLocked(req *renewRequest) bool {
	wasJudged := req.isJudged
	req.isJudged = true
	return !wasJudged && k.nodes.leave(req.attempt)
}

// leaveSilentNodesLocked judges the requests that have become overdue, and leaves them open. It
// returns the attempts of those whose node the keeper leaves.
func (k *keeper) leaveSilentNodesLocked(now instant) (silent []*attempt) {
	for req := range k.open {
		if req.isJudged || req.overdueAt > now {
			continue
		}

		req.recordFailure(errTimeout)
		if k.judgeLocked(req) {
			k.nodes.metSilence = true
			silent = append(silent, req.attempt)
		}
	}
	return silent
}

// distrustAfterSilence closes the idle connections to a node that has not responded in time. A load
// balancer that has dropped one connection has usually dropped them all. The application's are closed
// too, because the keeper would take them over next.
func (c *Client) distrustAfterSilence(overdue *attempt) {
	c.balancer.noteTimeout(overdue.to)
	if !overdue.mayHaveArrived(nil) { // a slow handshake says nothing about the open connections
		return
	}

	overdue.to.conns.CloseKeeperConnections()
	if !c.window.IsBusy() { // their handshakes would add to an overload
		c.replaceConnections(overdue.to, overdue.sent)
	}
}

// distrustAfterFailure is like distrustAfterSilence for a request that has failed.
//
// A temporary error keeps its connections, which work, and are the first to serve a renewal when an
// overload or an election is over. After any other response, a new connection lets a load balancer
// choose another node, such as one that has already been upgraded.
func (c *Client) distrustAfterFailure(failed *attempt, why error) {
	if errors.Is(why, errTimeout) {
		c.distrustAfterSilence(failed)
		return
	}

	_, isResponse := errors.AsType[*Problem](why)
	isTemporary := classify(why) == temporary
	if isTemporary {
		c.balancer.noteFailure(failed.to, 0)
	}
	if failed.mayHaveArrived(why) && !(isResponse && isTemporary) {
		c.replaceAllConnections(failed.to, failed.sent)
	}
}
