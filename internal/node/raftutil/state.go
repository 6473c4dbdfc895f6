package raftutil

import "github.com/hashicorp/raft"

// These methods report Raft's state without blocking. Unless stated otherwise, the engine must have
// been started.

// Started reports whether Start has succeeded.
func (e *Engine) Started() bool { return e.Raft() != nil }

// Term returns the current term.
func (e *Engine) Term() uint64 { return e.Raft().CurrentTerm() }

// IsLeader reports whether this node is the leader, as far as it knows.
func (e *Engine) IsLeader() bool { return e.Raft().State() == raft.Leader }

// LeadsIn is like IsLeader, for the given term.
func (e *Engine) LeadsIn(term uint64) bool { return e.IsLeader() && e.Term() == term }

// LeadershipChanged signals that this node has gained or lost leadership. It is for a single
// receiver, and signals can get lost.
func (e *Engine) LeadershipChanged() <-chan bool { return e.Raft().LeaderCh() }

// Leader returns the leader that this node knows. The results are empty if it knows none, and before
// Start.
func (e *Engine) Leader() (Address, ID) {
	r := e.Raft()
	if r == nil {
		return "", ""
	}
	return r.LeaderWithID()
}

// LastIndex returns the index of the last entry in the log or in a snapshot.
func (e *Engine) LastIndex() uint64 { return e.Raft().LastIndex() }

// CommitIndex returns the index of the last entry that this node knows to be committed.
func (e *Engine) CommitIndex() uint64 { return e.Raft().CommitIndex() }

// Received returns how many requests with entries or a snapshot this node has handled, and whether
// it is handling another.
func (e *Engine) Received() (requests uint64, receiving bool) {
	n := e.guard.receipts.Load()
	return n / 2, n%2 == 1
}

// Handling returns a number that identifies the message that Raft is handling, or 0 if there is none.
// Even a message without entries can take long, if it commits more than the FSM's queue can hold. A
// snapshot does not count, because it may be waiting for the network.
func (e *Engine) Handling() uint64 {
	if n := e.guard.exchanges.Load(); n%2 == 1 {
		return n
	}
	return 0
}

// DispatchedIndex returns the index of the last entry that Raft has queued for the FSM or skipped.
func (e *Engine) DispatchedIndex() uint64 { return e.Raft().AppliedIndex() }
