package raftutil

import (
	"sync"

	"github.com/hashicorp/raft"
)

// electionCounter counts leader changes and this node's candidacies.
type electionCounter struct {
	mu                         sync.Mutex // guards all below
	leader                     raft.ServerID
	leaderChanges, candidacies uint64
}

// watch counts in the observer's filter, which Raft calls synchronously, so it needs no channel.
func (c *electionCounter) watch(r *raft.Raft) {
	_, c.leader = r.LeaderWithID()
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch data := o.Data.(type) {
		case raft.RaftState:
			if data == raft.Candidate {
				c.candidacies++
			}
		case raft.LeaderObservation:
			if data.LeaderID != "" && data.LeaderID != c.leader {
				c.leader = data.LeaderID
				c.leaderChanges++
			}
		}
		return false
	}))
}

// ElectionCounts returns how often this node has seen a new leader and has become a candidate.
func (e *Engine) ElectionCounts() (leaderChanges, candidacies uint64) {
	e.elections.mu.Lock()
	defer e.elections.mu.Unlock()
	return e.elections.leaderChanges, e.elections.candidacies
}

// StartElection makes this node a candidate at once, as in a leadership transfer, so that other
// nodes vote for it even if they still have a leader. If the current term is no longer term, it
// returns false and does nothing, because it would depose a newly elected leader.
func (e *Engine) StartElection(term uint64) bool {
	g, r := e.guard, e.Raft()
	g.passing.Lock()
	defer g.passing.Unlock()
	if r.CurrentTerm() != term {
		return false
	}
	if r.State() == raft.Candidate { // a candidate would ignore TimeoutNow
		g.becomeFollower(r)
	}
	if r.State() == raft.Follower {
		g.exchange(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: anonymousHeader}})
	}
	return true
}

// anonymousHeader is the header of messages that the guard makes up.
var anonymousHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}

// becomeFollower turns a candidate into a follower without a leader, by means of an AppendEntries
// request of the current term that has no sender.
func (g *guard) becomeFollower(r *raft.Raft) {
	g.exchange(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: anonymousHeader, Term: r.CurrentTerm()}})
}

// clearStaleLeader makes a candidate forget its leader.
//
// Raft v1.7.3 handles heartbeats outside its main loop. One that is handled just as the node
// becomes a candidate leaves the old leader set for as long as the node stays a candidate. The node
// then denies all votes because it "has a leader", and if the others have newer logs, no leader is
// ever elected.
func (g *guard) clearStaleLeader() {
	r := g.engine.Raft()
	if r == nil || r.State() != raft.Candidate {
		return
	}
	if leader, _ := r.LeaderWithID(); leader != "" {
		g.becomeFollower(r)
	}
}

// hideCandidate returns a copy of a vote or pre-vote request that passes Raft's membership check.
// The original may be shared with its sender.
//
// A server must grant its vote to a candidate with an up-to-date log even if its own configuration
// does not list that candidate as a voter, because the configuration may be stale (Ongaro,
// Consensus: Bridging Theory and Practice, 2014, section 4.1). Raft v1.7.3 denies the vote. If a
// leader promotes a node and fails for good before another node learns of it, no leader can be
// elected: the new voter is rejected, and the other node's log is too old.
//
// A removed node cannot exploit this to disrupt the cluster: it gets no pre-vote while there is a
// leader.
func (g *guard) hideCandidate(request any) any {
	switch req := request.(type) {
	case *raft.RequestVoteRequest:
		clone := *req
		clone.ID = nil // Raft skips the check
		return &clone
	case *raft.RequestPreVoteRequest:
		clone := *req
		for _, s := range g.engine.ConfiguredServers() {
			if s.Suffrage == raft.Voter {
				clone.ID = []byte(s.ID)
				break
			}
		}
		return &clone
	}
	return request
}
