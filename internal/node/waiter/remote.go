package waiter

import (
	"context"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// A follower learns that an entry is committed only with the next entry, or after Raft's commit
// timeout. That delay would slow down every lock handoff to a client of a follower. So the leader
// remembers which node each forwarded acquire came from, and pushes its result there directly. This
// is only an optimization: if a push is lost, the follower learns the result from the log.

const (
	maxRemoteWaiters = 100_000
	pushTimeout      = time.Second
)

// remoteWaiters tracks, on the leader, the requests that wait on other nodes.
type remoteWaiters struct {
	mu    sync.Mutex        // guards all below
	nodes map[uint64]string // node name by request ID
	// Unsent results by node name. A goroutine is pushing to each node that has an entry.
	outbox map[string][]*command.WaitResult
}

// TrackForwarded remembers the commands from node that may wait. It must be called before they are
// proposed.
func (m *Manager) TrackForwarded(node string, cmds []*command.Command) {
	remote := &m.remote
	remote.mu.Lock()
	defer remote.mu.Unlock()
	for _, cmd := range cmds {
		if id := waitingRequestID(cmd); id != 0 && len(remote.nodes) < maxRemoteWaiters {
			remote.nodes[id] = node
		}
	}
}

// UntrackFinished forgets the forwarded commands whose outcome is missing or is not Waiting. A batch
// that was rejected as a whole has no outcomes.
func (m *Manager) UntrackFinished(cmds []*command.Command, outcomes []*command.WireOutcome) {
	remote := &m.remote
	remote.mu.Lock()
	defer remote.mu.Unlock()
	for i, cmd := range cmds {
		if id := waitingRequestID(cmd); id != 0 &&
			(i >= len(outcomes) || locktable.Code(outcomes[i].GetCode()) != locktable.Waiting) {
			delete(remote.nodes, id)
		}
	}
}

// waitingRequestID returns the request ID of cmd if it may wait, and 0 otherwise.
func waitingRequestID(cmd *command.Command) uint64 {
	if req := replication.AsQueued(cmd); req != nil && req.GetWait() != 0 {
		return req.GetRequestId()
	}
	return 0
}

// LostLeadership forgets all requests that wait on other nodes.
func (m *Manager) LostLeadership() {
	m.remote.mu.Lock()
	defer m.remote.mu.Unlock()
	clear(m.remote.nodes)
	clear(m.remote.outbox)
}

// collect moves the results among events to the outbox, and calls startPush for each node that
// nothing is being pushed to yet.
func (r *remoteWaiters) collect(now locktable.Time, events []locktable.Event, startPush func(node string)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.nodes) == 0 {
		return
	}

	for i := range events {
		event := &events[i]
		if !event.Kind.EndsWait() {
			continue
		}
		node, ok := r.nodes[event.RequestID]
		if !ok {
			continue
		}
		delete(r.nodes, event.RequestID)

		result := locktable.WaitOutcome(now, events[i:])
		unsent, pushing := r.outbox[node]
		r.outbox[node] = append(unsent, &command.WaitResult{
			Key:       event.Key.Reveal(),
			RequestId: event.RequestID,
			Outcome:   cluster.EncodeOutcome(&result),
		})
		if !pushing {
			startPush(node)
		}
	}
}

// take returns the unsent results for node. When it returns nil, the caller must stop pushing.
func (r *remoteWaiters) take(node string) []*command.WaitResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	results := r.outbox[node]
	if results == nil {
		delete(r.outbox, node)
	} else {
		r.outbox[node] = nil
	}
	return results
}

// startPush empties the outbox of node in the background, one message at a time.
func (m *Manager) startPush(node string) {
	if !m.opts.Engine.BeginCall() {
		return
	}
	go func() {
		defer m.opts.Engine.EndCall()
		for results := m.remote.take(node); results != nil; results = m.remote.take(node) {
			m.push(node, results)
		}
	}()
}

func (m *Manager) push(node string, results []*command.WaitResult) {
	member, ok := m.opts.Cluster.Member(node)
	if !ok {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), pushTimeout)
	defer cancel()
	req := &command.PeerRequest{
		Op: &command.PeerRequest_PushResults{PushResults: &command.PushResults{Results: results}},
	}
	if _, err := m.opts.Cluster.Call(ctx, string(member.Address), req); err != nil {
		m.opts.Logger.Debug("could not push wait results to a follower; it will read them from the log",
			"name", node, "error", err)
	}
}

// HandleResults wakes this node's requests with the results that the leader has pushed.
func (m *Manager) HandleResults(results []*command.WaitResult) {
	for _, result := range results {
		if key, ok := locktable.ParseKey(result.GetKey()); ok {
			m.registry.resolve(key, result.GetRequestId(), cluster.DecodeOutcome(result.GetOutcome()))
		}
	}
}
