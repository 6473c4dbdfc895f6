package node

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// raftGuard stands between the network and Raft. It asks for votes without regard to who asks (raft_votes.go), and keeps snapshots
// away that are older than what is committed here. Such a one arrives when a connection was slow and its sender has succeeded over
// another one meanwhile. hashicorp/raft v1.8.0 installs whatever comes: it throws away its log, with entries that it has
// acknowledged to the leader, goes back to the old state, and panics when it misses the entries in between.
//
// Nor does a snapshot come through while this node takes one of its own, which a slow disk makes long. Raft v1.8.0 would install the newer
// one, throw away its log, and then note the older one of its own as the newest: it misses the entries between the two, which it has
// acknowledged, and may vote for somebody who never had them; no leader can bring them, because what it sends is late. Found by the simulation. The
// leader is told that it was not installed, and tries again.
//
// Entries come in a form that Raft takes, see uncovered; requests for a vote come to a node that can grant it, see forget and impartial. A change
// of members leaves this node when its new members count, see countNewMembers.
type raftGuard struct {
	raft.Transport
	out       chan raft.RPC
	closed    chan struct{}
	once      sync.Once
	node      *atomic.Pointer[raft.Raft]
	log       *parallelLog
	snapshots turn // held while a snapshot is taken or installed
	passing   turn // held while a message is passed on
	places    *places

	hint   atomic.Pointer[commitHint] // the newest
	hinted chan struct{}              // wakes run when hint has changed

	heartbeats raftCalls // those that Raft answers beside everything else
}

var (
	_ raft.WithPreVote = (*raftGuard)(nil)
	_ raft.WithClose   = (*raftGuard)(nil)
)

func (n *Node) guardRaft(t raft.Transport) *raftGuard {
	g := &raftGuard{Transport: t, out: make(chan raft.RPC), closed: make(chan struct{}), node: &n.raftRef, log: n.log, snapshots: n.snapshots, passing: make(turn, 1), places: &n.places, hinted: make(chan struct{}, 1)}
	if t, ok := t.(*entryTransport); ok {
		t.Deliver(g.pass)
	}
	go g.run()
	return g
}

func (g *raftGuard) Consumer() <-chan raft.RPC { return g.out }

func (g *raftGuard) run() {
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
}

// pass passes a message on and returns when it is answered. One is passed on when the one before was answered, so that what is committed is
// known when a snapshot comes.
func (g *raftGuard) pass(rpc raft.RPC) {
	g.passing.Lock()
	defer g.passing.Unlock()
	if req, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		late := g.late(req)
		if late || !g.snapshots.TryLock() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: late && err == nil}, err)
			return
		}
		defer g.snapshots.Unlock()
	}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		req = g.uncovered(req)
		rpc.Command = req
		g.log.removed.Store(g.removed(req))
		defer g.log.removed.Store(0)
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		g.forget()
		rpc.Command = g.impartial(req)
	}
	to := rpc.RespChan
	answer, ok := g.exchange(rpc)
	if !ok {
		answer.Error = raft.ErrTransportShutdown
	}
	to <- answer
	g.applyHint() // the entry may have just arrived
}

// exchange gets Raft's answer to a message, unless the guard is closed before.
func (g *raftGuard) exchange(rpc raft.RPC) (answer raft.RPCResponse, ok bool) {
	answers := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answers
	select {
	case g.out <- rpc:
	case <-g.closed:
		return answer, false
	}
	select {
	case answer = <-answers:
		return answer, true
	case <-g.closed:
		return answer, false
	}
}

// late tells whether all that is in the snapshot is here already: committed, or in the log up to the same last entry, and then the log may go on
// behind it with entries that the leader counts on (Raft, §7). A sender of an older term is left to Raft.
func (g *raftGuard) late(req *raft.InstallSnapshotRequest) bool {
	r := g.node.Load()
	if r == nil || req.Term < r.CurrentTerm() {
		return false
	}
	if req.LastLogIndex <= max(r.CommitIndex(), r.AppliedIndex()) {
		return true
	}
	var last raft.Log
	return g.log.GetLog(req.LastLogIndex, &last) == nil && last.Term == req.LastLogTerm && g.log.synced(last.Index) == nil
}

// removed returns the first entry of req if Raft believes that it has another one in its place, which went with the log when a snapshot was
// installed; otherwise 0. It happens to a leader that comes back with entries that nobody else has, and finds the others beyond
// them: Raft v1.8.0 installs their snapshot and removes its log, but keeps the index of its last entry. It would look for the entries up to that in
// the log, not find them and refuse what the leader sends; the leader would send the snapshot again, without end.
func (g *raftGuard) removed(req *raft.AppendEntriesRequest) uint64 {
	r := g.node.Load()
	if r == nil || len(req.Entries) == 0 || req.Entries[0].Index > r.LastIndex() {
		return 0
	}
	if last, err := g.log.LastIndex(); err != nil || last >= req.Entries[0].Index {
		return 0
	}
	return req.Entries[0].Index
}

// forget makes a candidate forget its leader. Raft v1.8.0 answers heartbeats beside everything else. One that is answered in the moment in which
// the node becomes a candidate leaves it with the leader that it has missed, for as long as it is a candidate. If that one is gone, the
// candidate refuses its vote to all others because it has a leader, and if they have newer logs nobody is ever elected. A message of its own
// term that comes from no leader makes it a follower without one. Found by the simulation.
func (g *raftGuard) forget() {
	r := g.node.Load()
	if r == nil || r.State() != raft.Candidate {
		return
	}
	if leader, _ := r.LeaderWithID(); leader != "" {
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		g.exchange(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: r.CurrentTerm()}})
	}
}

// stand has this node stand for election at once, and the others vote for it even if they still believe in a leader. A candidate would not notice,
// and is made a follower before. After a newer election than since it returns false and does nothing, or it would unseat
// the new leader.
func (g *raftGuard) stand(since uint64) bool {
	g.passing.Lock()
	defer g.passing.Unlock()
	r := g.node.Load()
	if r.CurrentTerm() != since {
		return false
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	if r.State() == raft.Candidate {
		g.exchange(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: r.CurrentTerm()}})
	}
	if r.State() == raft.Follower {
		g.exchange(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header}})
	}
	return true
}

// uncovered returns req without the entries that are committed here, if the one before them is only in a snapshot. Raft v1.8.0 would
// look for that one in the log and refuse the rest. The leader would go back entry by entry, send the snapshot at the end, which is late here,
// and begin again, without end: a node that has installed a snapshot needs no more for that than a lost answer to the first entries after it.
// Every leader has what is committed (Raft, §5.4), so there is nothing to compare. The newest commit index goes no further than what is compared.
func (g *raftGuard) uncovered(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	r := g.node.Load()
	if r == nil || req.PrevLogEntry == 0 || req.Term < r.CurrentTerm() {
		return req
	}
	committed := max(r.CommitIndex(), r.AppliedIndex())
	if req.PrevLogEntry > committed || g.log.has(req.PrevLogEntry) {
		return req
	}
	c := *req
	c.PrevLogEntry, c.PrevLogTerm = 0, 0 // Raft compares nothing then
	for len(c.Entries) > 0 && c.Entries[0].Index <= committed {
		c.Entries = c.Entries[1:]
	}
	compared := committed
	if n := len(c.Entries); n > 0 {
		compared = c.Entries[n-1].Index
	}
	c.LeaderCommitIndex = min(c.LeaderCommitIndex, compared)
	return &c
}

// SetHeartbeatHandler has heartbeats answered until the guard is closed. One that Raft v1.8.0 still answers when it has been shut down can
// have to write its term, and Raft panics if the log is closed by then.
func (g *raftGuard) SetHeartbeatHandler(answer func(raft.RPC)) {
	g.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !g.heartbeats.enter() {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		defer g.heartbeats.leave()
		answer(rpc)
	})
}

// AppendEntries sends what parallelLog lets a follower know.
func (g *raftGuard) AppendEntries(id raft.ServerID, address raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	to, err := g.to(id, address)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(args.Entries, isChange) {
		g.countNewMembers()
	}
	return g.Transport.AppendEntries(id, to, g.log.bounded(args), resp)
}

func isChange(l *raft.Log) bool { return l.Type == raft.LogConfiguration }

// countNewMembers returns when Raft counts the answers to a change of members by the new ones, who alone decide on it (Ongaro, Consensus: Bridging
// Theory and Practice, 2014, section 4.1). Raft v1.8.0 hands the entry to the followers before it does, in the same step of its main loop;
// answers that come in between count by the old members, and a leader that removes itself goes before the others have heard of it. So the
// main loop is asked for something that it only refuses: its answer comes after that step.
//
// A leader that was the only voter still counts alone. There the old majority is the leader, which has the entry on its disk.
func (g *raftGuard) countNewMembers() { g.exchange(raft.RPC{Command: struct{}{}}) }

// AppendEntriesPipeline is not supported: all goes through AppendEntries. The proposer has one entry in flight.
func (g *raftGuard) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// Close ends run, waits for the heartbeats that are being answered, and closes the transport. Raft calls it when it is shut down.
func (g *raftGuard) Close() error {
	g.once.Do(func() { close(g.closed) })
	g.heartbeats.close()
	if c, ok := g.Transport.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}
