package replication

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
)

// A fence is a point in the log after which a forwarded batch can no longer take effect. By the rules
// in forward_order.go, there are three:
//   - Another node leads a later term: a read index from that term.
//   - This node leads a later term: a Raft barrier.
//   - Only the connection has broken: a later batch that does nothing, and then a read index. The read
//     index alone would not do, because the batch may still be on its way or in the leader's queue.
//
// A follower forwards nothing else while it waits for a fence. Its clients' renewals matter more than
// the outcome of a release, so it gives up soon once a leader could serve them again.

// catchUpTimeout is how long a fence may take once a leader serves this node again.
func (r *Replicator) catchUpTimeout() time.Duration {
	return min(time.Second, r.engine.SilenceTimeout()/2)
}

// awaitFence reports whether this node has applied all that will ever be committed of the batches that
// it has sent up to term. It waits for a leader as long as a request that was queued at queuedAt may.
func (r *Replicator) awaitFence(term uint64, queuedAt time.Duration) bool {
	waited := r.queue.now() - queuedAt
	ctx, cancel := context.WithTimeout(context.Background(), cluster.LeaderWait-waited)
	defer cancel()

	wasLeaderless := false
	for ; r.mayWaitForFence(ctx); time.Sleep(cluster.RetryInterval) {
		if r.engine.IsLeader() {
			// This node leads a later term.
			if r.engine.Term() > term && r.engine.Barrier(0) == nil {
				return true
			}
			continue
		}

		wasLeaderless = wasLeaderless || r.engine.LeaderlessFor() > 0
		readIndex, err := r.tryReadIndex(ctx)
		if err == nil && readIndex.GetTerm() > term {
			return r.catchUp(ctx, readIndex) // another node leads a later term
		}
		if err == nil && wasLeaderless && r.engine.LastIndex() < readIndex.GetIndex() {
			return false // after a partition, Raft backs off for seconds before it sends the missing entries
		}

		// Perhaps only the connection has broken. Try this even without a read index, because the
		// leader may still commit commands, such as the renewals that wait.
		if r.overtake(ctx) {
			return r.catchUp(ctx, nil)
		}
	}
	return false
}

func (r *Replicator) mayWaitForFence(ctx context.Context) bool {
	return ctx.Err() == nil && r.cluster.MayWaitForLeader(0) && !r.cluster.IsStopping()
}

// overtake forwards a batch that does nothing, and reports whether the leader has committed it.
func (r *Replicator) overtake(ctx context.Context) bool {
	nothing := []*request{{cmd: command.FromPoll(&command.Poll{})}}
	resp, err := r.cluster.CallLeader(ctx, r.nextForward(nothing))
	outcomes := resp.GetForwarded().GetOutcomes()
	return err == nil && len(outcomes) == 1 && cluster.DecodeFailure(outcomes[0]) == nil
}

// catchUp reports whether this node applies the log up to readIndex within catchUpTimeout. If readIndex
// is nil, it gets one first.
func (r *Replicator) catchUp(ctx context.Context, readIndex *command.ReadIndexAt) bool {
	ctx, cancel := context.WithTimeout(ctx, r.catchUpTimeout())
	defer cancel()

	if readIndex == nil {
		var err error
		if readIndex, err = r.ReadIndex(ctx); err != nil {
			return false
		}
	}
	return r.fsm.AwaitApplied(ctx, readIndex.GetIndex()) == nil
}
