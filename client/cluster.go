package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// Two servers that know nothing of each other would both grant the same lock. A client that was given several addresses therefore asks each
// of them once for the id of its cluster (GET /v1/cluster/id), and accepts no lock if the endpoints belong to different clusters. An
// endpoint that did not answer is asked again when it grants something. A client with one address does not ask.

// meetFor is how long the first grant waits to hear the ids of endpoints that do not answer.
const meetFor = time.Second

// unnamed stands for the id of a server that is too old to send one.
const unnamed = "-"

// meet begins to ask all endpoints for their cluster, once.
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

// askCluster records the cluster of e, if e answers in time.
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

// sameCluster refuses a grant of from if the endpoints belong to different clusters.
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
	// A cluster may have been created anew since it sent its id.
	all := newGroup()
	c.pool.all(func(e *endpoint) bool {
		all.goes(func() { c.askCluster(ctx, e) })
		return true
	})
	all.wait()
	if a, b := c.pool.strangers(); a != "" {
		return reject("%s and %s do not belong to one cluster, so that both would grant the same lock", a, b)
	}
	return nil
}

// join records the cluster of e.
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

// strangers are two endpoints of different clusters; empty if there are none.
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
