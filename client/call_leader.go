package client

import (
	"net/http"
	"time"
)

// A follower forwards each write to the leader, which costs a round trip and CPU time on both
// nodes. A client with several endpoints therefore sends its writes to the leader, if that is one
// of them. This is only an optimization: every node accepts every request.
//
// The client learns who leads when it fetches the cluster IDs:
//
//  1. A follower adds "Cluster-Role: follower" to its responses, once it has accepted the
//     credential. When a write gets that header, the client fetches the IDs again, in the background
//     and at most once in each leaderSearchInterval.
//  2. If exactly one endpoint responds with "leader": true and the ID of this cluster, it gets the
//     writes that can be retried. Reads, event streams and long polls stay at the current endpoint,
//     so they remain spread over the cluster. A wait therefore starts with a short leaderPoll.
//  3. The preference ends when that endpoint responds as a follower, or fails. A failure, including
//     a rejected connection, also postpones the next search.
//
// A search can cost a TLS handshake with each node, which is far more than it saves a client that
// only renews a lease or waits. After a restart, thousands of such searches would delay the
// handshakes that other holders need. So only a new request or a busy client starts a search.
//
// A follower notices a hung leader much sooner than a client's try timeout would. So that failover
// is no slower for a client of the leader, the leader may be silent for only leaderTimeout.

const (
	// leaderTimeout is the servers' default election timeout.
	leaderTimeout = 400 * time.Millisecond
	// leaderPoll is the longest poll that is sent to the leader. It fits into leaderTimeout.
	leaderPoll = leaderTimeout / 2
	// leaderSearchInterval is the least time between two searches for the leader, and between a
	// failure of the leader and the next search.
	leaderSearchInterval = 10 * time.Second
	// A client is busy if followers respond to two of its writes within busyInterval.
	busyInterval = 100 * time.Millisecond
)

// isRetriableWrite reports whether r goes through the Raft log, and can be sent again if the leader
// is slow.
func (r *request) isRetriableWrite() bool { return r.method != http.MethodGet && !r.oncePerEndpoint }

// prefersLeader reports whether the first attempt of r should go to the leader.
func (r *request) prefersLeader() bool { return r.isRetriableWrite() && r.serverWait <= leaderPoll }

// isFollowUp reports whether r only continues or ends a lease or a wait.
func (r *request) isFollowUp() bool { return r.isUrgent() || (r.waits != nil && r.waits.isQueued()) }

// sawFollower starts a search for the leader, if one is due, after e has responded to req as a
// follower.
func (c *Client) sawFollower(e *endpoint, req *request) {
	if c.balancer.size() > 1 && !c.window.IsBusy() && c.balancer.beginSearchAfter(e, req) {
		c.running.spawn(func() {
			c.findLeader(func(other *endpoint) bool { return other != e || e.clusterID == "" })
		})
	}
}

// findLeader fetches the cluster IDs of the endpoints that shouldAsk selects, and prefers the
// endpoint that says that it leads. shouldAsk is called with the balancer's mutex held.
func (c *Client) findLeader(shouldAsk func(*endpoint) bool) {
	fetches := newGroup()
	leaders := make(chan *endpoint, c.balancer.size())
	c.balancer.all(func(e *endpoint) bool {
		if shouldAsk(e) {
			fetches.spawn(func() {
				if _, leads := c.fetchClusterID(c.ctx, e); leads {
					leaders <- e
				}
			})
		}
		return true
	})
	fetches.wait()

	// Of two nodes that both claim to lead, one has been deposed. The leader of another cluster
	// would report this client's leases as lost.
	if other, _ := c.balancer.clusterConflict(nil); len(leaders) == 1 && other == "" {
		c.balancer.preferLeader(<-leaders)
	}
}

// beginSearchAfter records that follower does not lead, and reports whether to search for the
// leader now.
func (b *balancer) beginSearchAfter(follower *endpoint, req *request) bool {
	b.leader.CompareAndSwap(follower, nil)

	b.mu.Lock()
	defer b.mu.Unlock()

	now := b.clock.now()
	isWorthwhile := !req.isFollowUp() || now < b.busyUntil
	b.busyUntil = now.add(busyInterval)
	if !isWorthwhile || b.leader.Load() != nil || now < b.nextSearch {
		return false
	}

	b.postponeSearchLocked()
	return true
}

// postponeSearch starts a new leaderSearchInterval.
func (b *balancer) postponeSearch() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.postponeSearchLocked()
}

func (b *balancer) postponeSearchLocked() {
	b.nextSearch = b.clock.now().add(jitter(leaderSearchInterval))
}

// preferLeader sends writes to e from now on. It does not if e has recently failed or rejected
// connections, or if e may belong to another cluster than the current endpoint.
func (b *balancer) preferLeader(e *endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()

	isHealthy := b.clock.now() >= max(e.backoffUntil, e.avoidUntil) && !e.conns.IsFull()
	if isHealthy && e.clusterID == b.endpoints[b.preferred].clusterID {
		b.leader.Store(e)
	}
}

// dropLeader ends the preference for e, if it is the leader.
func (b *balancer) dropLeader(e *endpoint) {
	if b.leader.CompareAndSwap(e, nil) {
		b.postponeSearch()
	}
}
