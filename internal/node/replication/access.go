package replication

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

// Each node authorizes requests with its own copy of the access tokens, and a follower's copy lags
// behind. These rules make a change, such as a revocation, effective everywhere once it is
// confirmed, at no cost to ordinary commands:
//  1. A change is confirmed to the operator only when all reachable nodes have applied it.
//  2. A node that was unreachable may return with old access tokens. Forwarded commands therefore
//     carry the version that authorized them, and the leader rejects versions older than the last
//     confirmed change.
//  3. Such a node may be elected, and then forwards nothing. A leader therefore also rejects its own
//     commands if their version is older than the one with which its term started.
//  4. A change can overtake a bulk request that waits for its turn (bulk.go). That request is then
//     rejected when its turn comes.

// AccessTopic is the topic of the messages that HandleAccessChange expects. A message consists of
// two varints: the version of the access tokens, and the log index to wait for. An index of 0
// announces that the change is confirmed.
const AccessTopic = "access"

// How long a change waits for nodes that do not respond.
const accessTimeout = time.Second

// SyncAccessTokens returns when all earlier changes to access tokens are effective on every
// reachable node. Without a quorum it returns early: no node can serve clients then, and the next
// leader enforces the change.
func (r *Replicator) SyncAccessTokens(ctx context.Context) {
	var version uint64
	err := r.Read(ctx, func(table *locktable.Table, _ locktable.Time) { version = table.AccessTokens().Seen() })
	if err != nil || r.cluster.IsSingleServer() {
		return
	}

	index := r.fsm.AppliedIndex()
	r.broadcastAccess(ctx, version, index)
	r.awaitAccess(ctx, index)

	// Enforcing the version any earlier would reject requests that were in flight during the
	// change.
	r.confirmedAccess.raise(version)
	r.broadcastAccess(ctx, version, 0)
}

// broadcastAccess sends an AccessTopic message to all other members and waits for their responses.
func (r *Replicator) broadcastAccess(ctx context.Context, version, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()

	msg := &command.Message{Topic: AccessTopic, Body: binary.AppendUvarint(binary.AppendUvarint(nil, version), index)}
	var calls sync.WaitGroup
	for _, server := range r.engine.Servers() {
		if server.ID != r.cluster.ID() {
			calls.Go(func() {
				_, _ = r.cluster.Call(ctx, string(server.Address),
					&command.PeerRequest{Op: &command.PeerRequest_Message{Message: msg}})
			})
		}
	}
	calls.Wait()
}

// HandleAccessChange processes an AccessTopic message and reports whether it succeeded.
func (r *Replicator) HandleAccessChange(message []byte) bool {
	version, n := binary.Uvarint(message)
	if n <= 0 {
		return false
	}
	index, n := binary.Uvarint(message[n:])
	if n <= 0 {
		return false
	}

	if index == 0 {
		// This matters only on the leader, which has applied the change.
		r.confirmedAccess.raise(min(version, r.fsm.AccessTokens().Seen()))
		return true
	}

	ctx, cancel := context.WithTimeout(context.Background(), accessTimeout)
	defer cancel()
	return r.awaitAccess(ctx, index)
}

// awaitAccess waits until the change at index is applied here, and then drains the queue of the
// commands that older access tokens have authorized.
func (r *Replicator) awaitAccess(ctx context.Context, index uint64) bool {
	if r.fsm.AwaitApplied(ctx, index) != nil {
		return false
	}
	if r.cluster.IsLeader() {
		return true
	}

	// A command that was authorized just before the change can be queued behind the first barrier.
	// If it misses the second too, the leader may reject its batch, and those clients must retry.
	for range 2 {
		if r.Barrier(ctx) != nil {
			return false
		}
	}
	return true
}

// isAccessOutdated reports whether version predates the last confirmed change. It is 0 for
// background commands and fences, and from nodes that do not send it.
func (r *Replicator) isAccessOutdated(version uint64) bool {
	return version != 0 && version < r.confirmedAccess.Load()
}

// dropOutdatedAccess fails the requests that were authorized with access tokens older than version,
// and returns the others.
func dropOutdatedAccess(batch []*request, version uint64) []*request {
	return finishIf(batch, nodeerr.ErrUnavailable, func(req *request) bool {
		return req.accessVersion != 0 && req.accessVersion < version
	})
}

// oldestAccess returns the oldest version of the access tokens that authorized a request in batch.
func oldestAccess(batch []*request) (version uint64) {
	for _, req := range batch {
		if req.accessVersion != 0 && (version == 0 || req.accessVersion < version) {
			version = req.accessVersion
		}
	}
	return version
}
