package raftutil

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Raft keeps a leader for as long as its heartbeats arrive, whether or not it is of any use. A
// follower can therefore choose to ignore its leader. To Raft, that is a network partition: a leader
// that a quorum ignores steps down, and gets no votes in the next election. It cannot affect safety,
// because any message may be lost.

var errIgnored = errors.New("the node ignores this leader, because a quorum gets no service from it")

// ignoredLeader is a leader whose messages the guard rejects.
type ignoredLeader struct {
	id    raft.ServerID
	term  uint64
	until time.Time
}

// IgnoreLeader rejects the heartbeats and entries of the leader of term, and its requests for votes.
// That ends after the given time, or as soon as a later term has a leader.
func (e *Engine) IgnoreLeader(id ID, term uint64, d time.Duration) {
	e.guard.ignored.Store(&ignoredLeader{id: id, term: term, until: time.Now().Add(d)})
}

// IgnoresLeader reports whether the last call to IgnoreLeader is still in effect.
func (e *Engine) IgnoresLeader() bool { return e.guard.currentlyIgnored() != nil }

func (g *guard) currentlyIgnored() *ignoredLeader {
	ignored := g.ignored.Load()
	if ignored == nil {
		return nil
	}

	r := g.engine.Raft()
	term := r.CurrentTerm() // read first, because Raft forgets its leader before it raises its term
	leader, _ := r.LeaderWithID()
	if replaced := term > ignored.term && leader != ""; replaced || time.Now().After(ignored.until) {
		g.ignored.CompareAndSwap(ignored, nil)
		return nil
	}
	return ignored
}

// ignores reports whether a request must be rejected because of its sender.
func (g *guard) ignores(request any) bool {
	ignored := g.currentlyIgnored()
	if ignored == nil {
		return false
	}

	switch req := request.(type) {
	case *raft.AppendEntriesRequest:
		return req.Term == ignored.term
	case *raft.RequestVoteRequest:
		return raft.ServerID(req.ID) == ignored.id
	case *raft.RequestPreVoteRequest:
		return raft.ServerID(req.ID) == ignored.id
	}
	return false
}
