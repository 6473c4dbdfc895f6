package client

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"
)

// Two unrelated servers would both grant the same lock. A client with several endpoints therefore
// fetches each endpoint's cluster ID once (GET /v1/cluster/id), and accepts no grant if the IDs
// differ. An endpoint that did not respond is asked again when it grants something. A client with a
// single endpoint skips the check.
//
// A restore gives the cluster a new ID, which a node that is down cannot report. A silent
// endpoint's ID is therefore forgotten if at least half of the endpoints that had this ID now
// report another. If fewer do, the old cluster may still have a quorum. A forgotten ID still counts
// for the endpoint's own grants, because the endpoint may only have been slow.

// clusterProbeTimeout is how long the first grant waits for the IDs of unresponsive endpoints.
const clusterProbeTimeout = time.Second

// probeClusters starts fetching the cluster IDs of all endpoints, the first time it is called.
func (c *Client) probeClusters() {
	if c.balancer.size() == 1 {
		return
	}

	c.clusterProbe.Do(func() {
		// One response has both the cluster ID and whether the node leads, so this probe doubles as
		// a search for the leader, and the next search can wait.
		c.balancer.postponeSearch()
		c.running.spawn(func() {
			defer close(c.clustersKnown)
			c.findLeader(func(e *endpoint) bool { return e.clusterID == "" })
		})
	})
}

// fetchClusterID records the cluster ID of e, if e responds in time. It reports whether it has
// recorded one, and whether e says that it is the leader.
func (c *Client) fetchClusterID(ctx context.Context, e *endpoint) (recorded, leads bool) {
	ctx, cancel := context.WithTimeout(ctx, clusterProbeTimeout)
	defer cancel()

	req := request{method: http.MethodGet, path: "/v1/cluster/id"}
	attempt := c.newAttempt(e)
	got := c.sendAttempt(ctx, new(req.outgoing(attempt.bearer)), attempt)

	var reply struct {
		ID    string `json:"cluster_id"`
		Leads bool   `json:"leader"`
	}
	if got.response == nil || json.Unmarshal(got.response.body, &reply) != nil || reply.ID == "" {
		return false, false // a failure says nothing about the cluster
	}

	c.balancer.setCluster(e, reply.ID)
	return true, reply.Leads
}

// checkSameCluster rejects a grant from the endpoint from if the endpoints belong to different
// clusters.
func (c *Client) checkSameCluster(ctx context.Context, from *endpoint) error {
	if c.balancer.size() == 1 {
		return nil
	}

	c.probeClusters()
	select {
	case <-c.clustersKnown:
	case <-ctx.Done():
		return contextError(ctx)
	}

	if c.balancer.clusterOf(from) == "" {
		c.fetchClusterID(ctx, from)
	}
	if first, _ := c.balancer.clusterConflict(from); first == "" {
		return nil
	}

	// A cluster may have been recreated since it reported its ID, so fetch all IDs again.
	recorded := make([]bool, c.balancer.size())
	fetches := newGroup()
	for i, e := range c.balancer.endpoints {
		fetches.spawn(func() { recorded[i], _ = c.fetchClusterID(ctx, e) })
	}
	fetches.wait()
	if ctx.Err() != nil { // an abandoned request does not show that its endpoint is silent
		return contextError(ctx)
	}

	for i, e := range c.balancer.endpoints {
		if isSilent := !recorded[i] && e != from; isSilent {
			c.balancer.forgetClusterIfReplaced(e)
		}
	}

	if first, second := c.balancer.clusterConflict(from); first != "" {
		return reject("%s and %s belong to different clusters and could both grant the same lock; list the nodes of one cluster only",
			first, second)
	}
	return nil
}

// setCluster records the cluster ID of e.
func (b *balancer) setCluster(e *endpoint, cluster string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	e.clusterID = cluster
	e.idForgotten = false
	if !slices.Contains(e.reportedIDs, cluster) {
		e.reportedIDs = append(e.reportedIDs, cluster)
	}
}

// hasClusterID reports whether the cluster of e is known. The caller holds the balancer's mutex.
func (e *endpoint) hasClusterID() bool { return e.clusterID != "" }

// forgetClusterIfReplaced forgets the cluster ID of a silent endpoint, if at least half of the
// endpoints that had this ID now report another.
func (b *balancer) forgetClusterIfReplaced(silent *endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !silent.hasClusterID() {
		return
	}

	var members, moved int
	for _, e := range b.endpoints {
		if !slices.Contains(e.reportedIDs, silent.clusterID) {
			continue
		}
		members++
		if e.hasClusterID() && !e.idForgotten && e.clusterID != silent.clusterID {
			moved++
		}
	}

	if 2*moved >= members {
		silent.idForgotten = true
	}
}

func (b *balancer) clusterOf(e *endpoint) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return e.clusterID
}

// clusterConflict returns two endpoints with different cluster IDs, or empty strings if there are
// none. grantedBy is the endpoint whose grant is being checked, or nil.
func (b *balancer) clusterConflict(grantedBy *endpoint) (first, second string) {
	var known *endpoint
	b.all(func(e *endpoint) bool {
		switch {
		case !e.hasClusterID(), e.idForgotten && e != grantedBy:
		case known == nil:
			known = e
		case e.clusterID != known.clusterID && first == "":
			first = known.base
			second = e.base
		}
		return true
	})
	return first, second
}
