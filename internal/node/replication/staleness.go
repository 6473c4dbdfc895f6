package replication

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
)

// How often a follower asks the leader for its commit index. Raft's heartbeats are more frequent.
const stalenessInterval = 100 * time.Millisecond

// staleness bounds the age of this node's lock table. Raft's time of last contact would understate
// it, because heartbeats carry no entries and still arrive while the disk is blocked.
type staleness struct {
	origin time.Time
	// Everything acknowledged before this duration since origin is applied here. 0 if unknown.
	current atomicMax
}

func (s *staleness) markCurrent(at time.Time) { s.current.raise(uint64(at.Sub(s.origin))) }

func (s *staleness) age() time.Duration {
	at := time.Duration(s.current.Load())
	if at == 0 {
		return math.MaxInt64
	}
	return time.Since(s.origin) - at
}

// ReadStale calls f with the local lock table, without contacting the leader. The table includes
// everything that any node acknowledged at least age ago. index is the last applied entry.
func (r *Replicator) ReadStale(f func(t *locktable.Table, index uint64, age time.Duration)) {
	current := r.cluster.IsLeader() && r.committedIndex() <= r.fsm.AppliedIndex()
	r.fsm.View(func(t *locktable.Table) {
		var age time.Duration
		if !current {
			age = r.staleness.age()
		}
		f(t, r.fsm.AppliedIndex(), age)
	})
}

// updateStaleness asks the leader for its commit index and, once that is applied here, records
// when it asked. A partitioned leader can mislead it for at most an election timeout.
func (r *Replicator) updateStaleness(ctx context.Context) {
	start := time.Now()
	if r.cluster.IsLeader() {
		if r.fsm.AwaitApplied(ctx, r.committedIndex()) == nil {
			r.staleness.markCurrent(start)
		}
		return
	}
	addr := r.cluster.LeaderAddress()
	if addr == "" {
		return
	}
	callCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	g, err := r.cluster.Hello(callCtx, addr)
	isLeader := err == nil && g.GetMember() && g.GetLastContact() == 0
	index := max(g.GetCommittedIndex(), g.GetAppliedIndex()) // an older leader sends only the latter
	if isLeader && r.fsm.AwaitApplied(ctx, index) == nil {
		r.staleness.markCurrent(start)
	}
}

// AwaitCaughtUp blocks until a linearizable read succeeds, which means that there is a leader and
// that this node has applied everything committed before the call.
func (r *Replicator) AwaitCaughtUp(ctx context.Context) error {
	for {
		err := r.Read(ctx, func(*locktable.Table, locktable.Time) {})
		if err == nil {
			r.updateStaleness(ctx)
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no leader was found (%w): %w", err, ctx.Err())
		case <-time.After(cluster.RetryInterval):
		}
	}
}
