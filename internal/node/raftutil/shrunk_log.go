package raftutil

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A follower that was started from an old copy of its disk, or whose disk has lost synced writes,
// cannot notice that itself. Raft sends it the entries again without a word, although it has counted
// the follower towards their quorum. A leader can tell: within its term, a follower's log never
// ends before an entry that the follower has acknowledged.

// How long a shrunken log is reported.
const shrunkLogMemory = time.Hour

// followerLogs is what this node has learned as the leader about its followers' logs.
type followerLogs struct {
	mu       sync.Mutex // guards all below
	term     uint64
	last     map[raft.ServerID]uint64 // the last entry that each has acknowledged in term
	shrunk   raft.ServerID
	shrunkAt time.Time
}

// acknowledged returns the last entry that a follower has acknowledged in the given term, or 0.
func (f *followerLogs) acknowledged(id raft.ServerID, term uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if term != f.term {
		return 0
	}
	return f.last[id]
}

// checkFollowerLog examines a follower's response to req. acknowledged must have been read before
// req was sent, because responses can overtake each other.
func (e *Engine) checkFollowerLog(
	id raft.ServerID,
	acknowledged uint64,
	req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
) {
	followers := &e.followers
	followers.mu.Lock()
	defer followers.mu.Unlock()

	if resp.Term != req.Term || req.Term < followers.term {
		return
	}
	if req.Term > followers.term {
		followers.term, followers.last = req.Term, map[raft.ServerID]uint64{}
	}

	switch {
	case resp.Success && len(req.Entries) > 0:
		followers.last[id] = max(followers.last[id], req.Entries[len(req.Entries)-1].Index)
	case !resp.Success && resp.LastLog < acknowledged:
		delete(followers.last, id)
		followers.shrunk, followers.shrunkAt = id, time.Now()
		e.opts.Logger.Error("a follower has lost log entries that it had acknowledged",
			"name", NodeName(id), "acknowledged_index", acknowledged, "last_index", resp.LastLog)
	}
}

// ShrunkFollower returns the name of a node whose log this node has recently seen shrink, or "".
func (e *Engine) ShrunkFollower() string {
	followers := &e.followers
	followers.mu.Lock()
	defer followers.mu.Unlock()
	if time.Since(followers.shrunkAt) > shrunkLogMemory {
		return ""
	}
	return NodeName(followers.shrunk)
}
