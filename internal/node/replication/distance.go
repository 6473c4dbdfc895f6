package replication

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// quorumDistance returns the time that a leader's entry spends on the wire, or 0 if that is short. It is
// the distance to the farthest voter in the quorum that has last confirmed the leader (pollTerms), which
// happens ten times a second. A remote voter that no commit waits for therefore does not count.
func (r *Replicator) quorumDistance() time.Duration { return time.Duration(r.distance.Load()) }

// timedHello asks a node for its status, and measures the distance to it.
func (r *Replicator) timedHello(ctx context.Context, addr string) (*command.HelloResponse, error) {
	start := time.Now()
	status, err := r.cluster.Hello(ctx, addr)
	if err != nil {
		return nil, err
	}
	r.engine.RecordExchange(raftutil.ServerID(status.GetName(), status.GetInstance()), time.Since(start))
	return status, nil
}
