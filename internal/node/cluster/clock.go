package cluster

import (
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// leaderClock measures cluster time on the leader: the lock table's time when the node became
// leader, plus monotonic time since then. It uses no wall clock. It can lag behind real elapsed
// time but never run ahead of it, so it never shortens a lease.
type leaderClock struct {
	elapsed func(since time.Time) time.Duration

	mu      sync.Mutex // guards all below
	term    uint64     // 0 unless this node is the leader
	base    locktable.Time
	started time.Time
}

// StartLeading starts the leader's clock at base. The caller must have won term and applied all
// entries of earlier terms.
func (c *Cluster) StartLeading(term uint64, base locktable.Time) {
	c.clock.mu.Lock()
	defer c.clock.mu.Unlock()
	c.clock.term, c.clock.base, c.clock.started = term, base, time.Now()
}

// StopLeading stops the leader's clock.
func (c *Cluster) StopLeading() { c.StartLeading(0, 0) }

// LeaderTime returns the cluster time and the term in which this node leads. ok is false if it does
// not. The clock alone cannot tell: the goroutine that stops it may be waiting for a stalled disk.
func (c *Cluster) LeaderTime() (now locktable.Time, term uint64, ok bool) {
	c.clock.mu.Lock()
	defer c.clock.mu.Unlock()
	if c.clock.term == 0 || !c.engine.LeadsIn(c.clock.term) {
		return 0, 0, false
	}
	return c.clock.base.Add(c.clock.elapsed(c.clock.started)), c.clock.term, true
}

// IsLeader reports whether this node acts as the leader. It may have been deposed without knowing.
func (c *Cluster) IsLeader() bool {
	_, _, ok := c.LeaderTime()
	return ok
}
