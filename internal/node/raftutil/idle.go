package raftutil

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// After every CommitTimeout without entries, Raft sends each follower an empty AppendEntries request
// with the commit index. The first such request is urgent, because the follower waits for it to
// apply the last entry. The others repeat it, and would be most of an idle cluster's work.
//
// The guard therefore holds back a request that the follower has already acknowledged, which also
// stops Raft's timer. It lets go when there is a new entry, when the follower may have restarted, for
// a leadership transfer, or after idleInterval. Raft commits nothing on the response to an empty
// request, so the guard can make that response up.

// An idle leader repeats its commit index this often.
const idleInterval = time.Second

// idleFollower is a follower that has the leader's whole log, and knows that it is committed.
type idleFollower struct {
	term, index uint64
	lost        chan struct{} // closed when a heartbeat to the follower fails
}

// idleFollowers maps a raft.ServerID to an *idleFollower.
type idleFollowers struct{ sync.Map }

// onlyCommits reports whether req has no entries, and commits all entries before it.
func onlyCommits(req *raft.AppendEntriesRequest) bool {
	return len(req.Entries) == 0 && req.PrevLogEntry != 0 && req.LeaderCommitIndex == req.PrevLogEntry
}

// record notes the result of a request to a follower.
func (f *idleFollowers) record(id raft.ServerID, req *raft.AppendEntriesRequest, succeeded bool) {
	switch {
	case !succeeded:
		if old, ok := f.LoadAndDelete(id); ok {
			close(old.(*idleFollower).lost)
		}
	case onlyCommits(req) && f.knowing(id, req) == nil:
		// A pipeline has several equal requests in flight. holdBack may be watching the record of the
		// first, which must therefore stay.
		f.Store(id, &idleFollower{term: req.Term, index: req.PrevLogEntry, lost: make(chan struct{})})
	}
}

// knowing returns the record of a follower that has acknowledged a request equal to req, or nil. req
// only commits.
func (f *idleFollowers) knowing(id raft.ServerID, req *raft.AppendEntriesRequest) *idleFollower {
	known, _ := f.Load(id)
	follower, ok := known.(*idleFollower)
	if !ok || follower.term != req.Term || follower.index != req.PrevLogEntry {
		return nil
	}
	return follower
}

// holdBack blocks for as long as req would tell the follower nothing new. It returns the
// request to send, or nil if req has become obsolete.
func (g *guard) holdBack(id raft.ServerID, req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if !onlyCommits(req) {
		return req
	}
	follower := g.idle.knowing(id, req)
	if follower == nil {
		return req
	}

	// Subscribe before looking at the log, so that no append in between is missed.
	appended := g.engine.log.appended.next()
	if last, err := g.engine.log.LastIndex(); err == nil && last > req.PrevLogEntry {
		return g.withNewConfiguration(req)
	}
	if g.engine.isTransferring() {
		return req
	}

	timer := time.NewTimer(idleInterval)
	defer timer.Stop()
	select {
	case <-appended:
		return g.withNewConfiguration(req)
	case <-g.closed:
		return nil
	case <-follower.lost:
	case <-timer.C:
	}

	if !g.engine.LeadsIn(req.Term) {
		return nil // a message from a leader that has stepped down would delay the next election
	}
	return req
}

// withNewConfiguration returns a copy of the empty request req with the next entry, if that is a
// configuration, and nil otherwise. Raft sends all other entries itself, but does not tell a
// follower of its removal if a request to it was in progress.
func (g *guard) withNewConfiguration(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	var entry raft.Log
	if g.engine.log.GetLog(req.PrevLogEntry+1, &entry) != nil || !isConfiguration(&entry) || entry.Term != req.Term {
		return nil
	}

	extended := *req
	extended.Entries = []*raft.Log{&entry}
	return &extended
}

// signal wakes any number of goroutines. It costs almost nothing while none waits.
type signal struct{ waiting atomic.Pointer[chan struct{}] }

// next returns a channel that the next call to notify closes.
func (s *signal) next() <-chan struct{} {
	for {
		if c := s.waiting.Load(); c != nil {
			return *c
		}
		s.waiting.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

func (s *signal) notify() {
	if c := s.waiting.Swap(nil); c != nil {
		close(*c)
	}
}
