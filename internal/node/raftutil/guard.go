package raftutil

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// guard is a raft.Transport that sits between the network and Raft, and works around bugs in
// hashicorp/raft v1.7.3. Each workaround is explained at its method:
//   - InstallSnapshot: isStale, and the snapshot lock in pass.
//   - AppendEntries: trimCommitted and phantomEntry when receiving, awaitNewConfiguration when
//     sending.
//   - RequestVote: clearStaleLeader and hideCandidate.
//   - Heartbeats: SetHeartbeatHandler.
//
// Incoming messages other than heartbeats reach Raft one at a time, each after the previous one has
// been handled. So the guard always decides on Raft's current commit index and log.
type guard struct {
	raft.Transport
	engine     *Engine
	out        chan raft.RPC // to Raft
	closed     chan struct{}
	closeOnce  sync.Once
	passing    Mutex // held while Raft handles a message
	heartbeats gate

	hint   atomic.Pointer[CommitHint] // the one with the highest index
	hinted chan struct{}              // signals that hint has changed
}

var (
	_ raft.WithPreVote = (*guard)(nil)
	_ raft.WithClose   = (*guard)(nil)
)

func newGuard(e *Engine, t raft.Transport) *guard {
	return &guard{
		Transport: t, engine: e, out: make(chan raft.RPC), closed: make(chan struct{}),
		passing: NewMutex(), hinted: make(chan struct{}, 1),
	}
}

// start passes incoming messages to Raft until the guard is closed.
func (g *guard) start() {
	if t, ok := g.Transport.(*entryTransport); ok {
		go t.serve(g.pass)
	}
	go func() {
		for {
			select {
			case rpc := <-g.Transport.Consumer():
				g.pass(rpc)
			case <-g.hinted:
				g.passing.Lock()
				g.applyHint()
				g.passing.Unlock()
			case <-g.closed:
				return
			}
		}
	}()
}

// Consumer implements raft.Transport.
func (g *guard) Consumer() <-chan raft.RPC { return g.out }

// pass hands an incoming message to Raft and returns when it has been responded to.
func (g *guard) pass(rpc raft.RPC) {
	g.passing.Lock()
	defer g.passing.Unlock()
	switch req := rpc.Command.(type) {
	case *raft.InstallSnapshotRequest:
		// A snapshot must not be installed while this node takes its own. Raft would install the
		// newer one, discard its log, and then record its own older one as the latest. It would
		// lack the entries in between, although it has acknowledged them, and could vote for a node
		// that never had them. So the request fails, and the leader retries.
		stale := g.isStale(req)
		if stale || !g.engine.snapshots.tryLock() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: stale && err == nil}, err)
			return
		}
		defer g.engine.snapshots.Unlock()
	case *raft.AppendEntriesRequest:
		req = g.trimCommitted(req)
		rpc.Command = req
		g.engine.log.phantom.Store(g.phantomEntry(req))
		defer g.engine.log.phantom.Store(0)
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		g.clearStaleLeader()
		rpc.Command = g.hideCandidate(req)
	}
	rpc.RespChan <- g.exchange(rpc)
	g.applyHint() // the hinted entry may have just arrived
}

// exchange sends a message to Raft's main loop and waits for the response.
func (g *guard) exchange(rpc raft.RPC) raft.RPCResponse {
	responses := make(chan raft.RPCResponse, 1)
	rpc.RespChan = responses
	select {
	case g.out <- rpc:
		select {
		case resp := <-responses:
			return resp
		case <-g.closed:
		}
	case <-g.closed:
	}
	return raft.RPCResponse{Error: raft.ErrTransportShutdown}
}

// isStale reports whether this node already has everything in a snapshot: either committed, or in
// its log up to the same last entry, in which case later entries must be kept (Raft paper, section
// 7). Requests from an older term are left for Raft to reject.
//
// A stale snapshot arrives when a connection was slow and the leader has since succeeded over
// another. Raft would install it, discard entries that it has acknowledged, and panic on the gap.
func (g *guard) isStale(req *raft.InstallSnapshotRequest) bool {
	r, log := g.engine.Raft(), g.engine.log
	if r == nil || req.Term < r.CurrentTerm() {
		return false
	}
	if req.LastLogIndex <= max(r.CommitIndex(), r.AppliedIndex()) {
		return true
	}
	var last raft.Log
	return log.GetLog(req.LastLogIndex, &last) == nil && last.Term == req.LastLogTerm &&
		log.awaitSynced(last.Index) == nil
}

// phantomEntry returns the index of the first entry of req if Raft thinks that it has an entry
// there although the log does not. Otherwise it returns 0.
//
// This happens to a former leader with uncommitted entries that receives a snapshot: Raft removes
// its log but keeps its last index. It would look up the removed entries, fail, and reject the
// request, and the leader would resend the snapshot forever.
func (g *guard) phantomEntry(req *raft.AppendEntriesRequest) uint64 {
	r := g.engine.Raft()
	if r == nil || len(req.Entries) == 0 || req.Entries[0].Index > r.LastIndex() {
		return 0
	}
	if last, err := g.engine.log.LastIndex(); err != nil || last >= req.Entries[0].Index {
		return 0
	}
	return req.Entries[0].Index
}

// trimCommitted removes the entries that this node has committed from a request whose previous
// entry exists only in a snapshot. Other requests are returned unchanged.
//
// Raft would look for the previous entry in the log and reject the request. The leader would step
// back entry by entry, send a snapshot that is stale here, and start over, forever. One lost
// response after a snapshot is enough to cause this. Every leader has all committed entries (Raft
// paper, section 5.4), so the consistency check is unnecessary.
func (g *guard) trimCommitted(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	r := g.engine.Raft()
	if r == nil || req.PrevLogEntry == 0 || req.Term < r.CurrentTerm() {
		return req
	}
	committed := max(r.CommitIndex(), r.AppliedIndex())
	if req.PrevLogEntry > committed || g.engine.log.has(req.PrevLogEntry) {
		return req
	}
	trimmed := *req
	trimmed.PrevLogEntry, trimmed.PrevLogTerm = 0, 0 // Raft skips the consistency check
	for len(trimmed.Entries) > 0 && trimmed.Entries[0].Index <= committed {
		trimmed.Entries = trimmed.Entries[1:]
	}
	// The commit index must not pass the last entry that is known to match the leader's.
	matched := committed
	if n := len(trimmed.Entries); n > 0 {
		matched = trimmed.Entries[n-1].Index
	}
	trimmed.LeaderCommitIndex = min(trimmed.LeaderCommitIndex, matched)
	return &trimmed
}

// SetHeartbeatHandler passes heartbeats to Raft only until the guard is closed. Raft handles them
// even after shutdown, and panics if one makes it write its term to a closed store.
func (g *guard) SetHeartbeatHandler(handle func(raft.RPC)) {
	g.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !g.heartbeats.enter() {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		defer g.heartbeats.leave()
		handle(rpc)
	})
}

// AppendEntries implements raft.Transport.
func (g *guard) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	to, err := g.target(id, addr)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(req.Entries, isConfiguration) {
		g.awaitNewConfiguration()
	}
	return g.Transport.AppendEntries(id, to, g.engine.log.capCommitIndex(req), resp)
}

func isConfiguration(entry *raft.Log) bool { return entry.Type == raft.LogConfiguration }

// awaitNewConfiguration blocks until Raft counts acknowledgements by the new configuration, which
// alone decides whether a membership change commits (Ongaro, Consensus: Bridging Theory and
// Practice, 2014, section 4.1).
//
// Raft dispatches the entry first and switches configurations later in the same step of its main
// loop. Acknowledgements that arrive in between count by the old configuration, so a leader that
// removes itself could leave before the others know. The main loop rejects an invalid message only
// after that step, which makes such a message a barrier.
//
// A leader that was the only voter still commits alone. That is safe: it is the old quorum, and has
// the entry on disk.
func (g *guard) awaitNewConfiguration() { g.exchange(raft.RPC{Command: struct{}{}}) }

// AppendEntriesPipeline is not supported, because a leader has only one entry in flight.
func (g *guard) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// Close stops passing messages, waits for heartbeats in progress, and closes the transport. Raft
// also calls it at shutdown.
func (g *guard) Close() error {
	g.closeOnce.Do(func() { close(g.closed) })
	g.heartbeats.close()
	if c, ok := g.Transport.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}
