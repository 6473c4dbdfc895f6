package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// Two unrelated servers would both grant the same lock. A client with several endpoints therefore
// fetches each endpoint's cluster ID once (GET /v1/cluster/id), and accepts no grant if the IDs
// differ. An endpoint that did not respond is asked again when it grants something. A client with a
// single endpoint skips the check.

// clusterProbeTimeout is how long the first grant waits for the IDs of unresponsive endpoints.
const meetFor = time.Second

// noClusterID marks a server that is too old to report a cluster ID.
const unnamed = "-"

// probeClusters starts fetching the cluster IDs of all endpoints, the first time it is called.
func (c *Client) meet() {
	if c.pool.size() == 1 {
		return
	}
	c.meeting.Do(func() {
		all := newGroup()
		c.pool.all(func(e *endpoint) bool {
			if e.cluster == "" {
				all.add()
				c.running.goes(func() { defer all.done(); c.askCluster(c.ctx, e) })
			}
			return true
		})
		c.running.goes(func() { all.wait(); close(c.met) })
	})
}

// fetchClusterID records the cluster ID of e, if e responds in time.
func (c *Client) askCluster(ctx context.Context, e *endpoint) {
	ctx, cancel := context.WithTimeout(ctx, meetFor)
	defer cancel()
	got := c.try(ctx, &request{method: http.MethodGet, path: "/v1/cluster/id"}, &attempt{to: e, sent: c.clock.now()})
	var said struct {
		ID string `json:"cluster_id"`
	}
	switch {
	case got.answer != nil && json.Unmarshal(got.answer.body, &said) == nil && said.ID != "":
	case got.problem != nil && got.problem.final():
		said.ID = unnamed
	default:
		return
	}
	c.pool.join(e, said.ID)
}

// checkSameCluster rejects a grant from the endpoint from if the endpoints belong to different
// clusters.
func (c *Client) sameCluster(ctx context.Context, from *endpoint) error {
	if c.pool.size() == 1 {
		return nil
	}
	c.meet()
	select {
	case <-c.met:
	case <-ctx.Done():
		return endOf(ctx)
	}
	if c.pool.clusterOf(from) == "" {
		c.askCluster(ctx, from)
	}
	if a, _ := c.pool.strangers(); a == "" {
		return nil
	}
	// A cluster may have been recreated since it reported its ID, so fetch all IDs again.
	all := newGroup()
	c.pool.all(func(e *endpoint) bool {
		all.goes(func() { c.askCluster(ctx, e) })
		return true
	})
	all.wait()
	if a, b := c.pool.strangers(); a != "" {
		return reject("%s and %s belong to different clusters and could both grant the same lock; list the nodes of one cluster only", a, b)
	}
	return nil
}

// setCluster records the cluster ID of e.
func (p *pool) join(e *endpoint, cluster string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e.cluster = cluster
}

func (p *pool) clusterOf(e *endpoint) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return e.cluster
}

// conflict returns two endpoints with different cluster IDs, or empty strings if there are none.
func (p *pool) strangers() (a, b string) {
	var known *endpoint
	p.all(func(e *endpoint) bool {
		switch {
		case e.cluster == "" || e.cluster == unnamed:
		case known == nil:
			known = e
		case e.cluster != known.cluster && a == "":
			a, b = known.base, e.base
		}
		return true
	})
	return a, b
}
