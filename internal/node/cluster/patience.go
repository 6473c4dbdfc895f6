package cluster

import (
	"context"
	"time"
)

type patienceKey struct{}

// WithPatience returns a context whose requests wait LeaderWait for a leader, however long the node
// has had none.
func WithPatience(ctx context.Context) context.Context {
	return context.WithValue(ctx, patienceKey{}, true)
}

// AwaitLeaderIfPatient delays a request whose context comes from WithPatience for up to LeaderWait,
// while the request would fail at once for lack of a leader. Call it before the request joins a
// queue, in which it would delay the others.
func (c *Cluster) AwaitLeaderIfPatient(ctx context.Context) {
	if ctx.Value(patienceKey{}) == nil {
		return
	}
	for left := LeaderWait; left > 0 && !c.MayWaitForLeader(0) &&
		ctx.Err() == nil && !c.IsStopping(); left -= RetryInterval {
		time.Sleep(RetryInterval)
	}
}
