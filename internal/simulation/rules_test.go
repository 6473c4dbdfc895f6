package simulation

import (
	"bytes"
	"sync"

	"github.com/hashicorp/raft"
)

// rules checks Raft's safety rules (Raft paper, figures 2 and 3) on every message and disk write:
//   - A stored term never decreases. A node stores a term before it uses it in a message, and from
//     then on accepts no request of an earlier term.
//   - A node votes once in a term, and stores its vote before it grants it.
//   - A term has one leader, which sends no entry of a later term.
//   - An index and a term identify an entry and its predecessor (Log Matching).
//   - A node commits only what a request of the current term has verified, or an entry of that term.
//   - Committed entries never change. All nodes commit the same ones, and later leaders have them.
//
// Of a node, it knows only the disk, the messages on the network and the commit index, so it shares
// no code and no assumption with raftutil's workarounds. It reports a broken rule at once, although
// most of them would have to coincide with further faults to harm a client.
//
// The methods for messages lock the node's disk. Those for writes are called with the disk locked,
// just before it changes.
type rules struct {
	world       *world
	commitIndex func(*process) uint64

	mu        sync.Mutex          // guards all below; taken after a disk's lock
	leaders   map[uint64]*process // by term
	votes     map[ballot]string   // the candidates' addresses
	usedTerm  map[*disk]uint64    // the highest term in a node's messages
	written   map[entryID]writtenEntry
	committed map[uint64]committedEntry // by index
	progress  map[*process]*commitProgress
}

// ballot is a node's vote in one term. A node with a new disk is a new node.
type ballot struct {
	voter *disk
	term  uint64
}

type entryID struct{ index, term uint64 }

type writtenEntry struct {
	data     []byte
	prevTerm uint64
}

type committedEntry struct {
	term uint64
	// The entry was committed in this term or before. Leaders of earlier terms need not have it, and
	// may still overwrite it on nodes outside the quorum (Raft paper, figure 8).
	by uint64
}

// commitProgress is what a process has committed, and what it may commit.
type commitProgress struct {
	index    uint64            // its commit index when it was last checked
	compared uint64            // its log has been compared with the committed entries up to here
	verified map[uint64]uint64 // by term, the highest commit index that an accepted request permits
	// The requests that it has not answered yet, and may have accepted.
	handling map[*raft.AppendEntriesRequest]int
}

func newRules(w *world) *rules {
	return &rules{
		world: w, commitIndex: (*process).commitIndex,
		leaders: map[uint64]*process{}, votes: map[ballot]string{}, usedTerm: map[*disk]uint64{},
		written: map[entryID]writtenEntry{}, committed: map[uint64]committedEntry{}, progress: map[*process]*commitProgress{},
	}
}

func (r *rules) broken(l *process, format string, args ...any) {
	r.world.violated("Raft", l.machine.name+" "+format, args...)
}

// lock locks the disk of l and r.
func (r *rules) lock(l *process) (unlock func()) {
	l.disk.mu.Lock()
	r.mu.Lock()
	return func() {
		r.mu.Unlock()
		l.disk.mu.Unlock()
	}
}

func (r *rules) progressOf(l *process) *commitProgress {
	if r.progress[l] == nil {
		r.progress[l] = &commitProgress{verified: map[uint64]uint64{}, handling: map[*raft.AppendEntriesRequest]int{}}
	}
	return r.progress[l]
}

// sending checks a request that l sends.
func (r *rules) sending(l *process, request any) {
	defer r.lock(l)()
	r.checkCommitIndex(l)
	switch req := request.(type) {
	case *raft.RequestVoteRequest:
		r.useTerm(l, req.Term)
	case *raft.InstallSnapshotRequest:
		r.useTerm(l, req.Term)
		r.lead(l, req.Term)
	case *raft.AppendEntriesRequest:
		r.useTerm(l, req.Term)
		r.lead(l, req.Term)
		r.checkLeaderEntry(l, req.Term, entryID{req.PrevLogEntry, req.PrevLogTerm})
		for _, e := range req.Entries {
			r.checkLeaderEntry(l, req.Term, entryID{e.Index, e.Term})
		}
	}
}

// receiving is called before l gets a request. It returns the function that checks the response.
func (r *rules) receiving(l *process, request any) (responding func(response any)) {
	defer r.lock(l)()
	usedTerm, p := r.usedTerm[l.disk], r.progressOf(l)
	if req, ok := request.(*raft.AppendEntriesRequest); ok {
		p.handling[req]++
	}
	return func(response any) {
		defer r.lock(l)()
		var accepted bool
		var term uint64
		switch req := request.(type) {
		case *raft.AppendEntriesRequest:
			if p.handling[req]--; p.handling[req] == 0 {
				delete(p.handling, req)
			}
			if resp, ok := response.(*raft.AppendEntriesResponse); ok && resp.Success {
				accepted, term = true, req.Term
				p.verified[term] = max(p.verified[term], permittedCommit(req))
			}
		case *raft.RequestVoteRequest:
			if resp, ok := response.(*raft.RequestVoteResponse); ok && resp.Granted {
				accepted, term = true, req.Term
				if r.votes[ballot{l.disk, term}] != string(req.Addr) {
					r.broken(l, "grants %s a vote in term %d that it has not stored", req.Addr, term)
				}
			}
		}
		if accepted {
			r.useTerm(l, term)
			if term < usedTerm {
				r.broken(l, "accepts a request of term %d after it has used term %d", term, usedTerm)
			}
		}
		r.checkCommitIndex(l)
	}
}

// permittedCommit returns how far a follower that accepts req may commit.
func permittedCommit(req *raft.AppendEntriesRequest) uint64 {
	return min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
}

func (r *rules) useTerm(l *process, term uint64) {
	if stored := l.disk.term(); stored < term {
		r.broken(l, "uses term %d, but has stored term %d", term, stored)
	}
	r.usedTerm[l.disk] = max(r.usedTerm[l.disk], term)
}

func (r *rules) lead(l *process, term uint64) {
	if leader := r.leaders[term]; leader != nil && leader != l {
		r.broken(l, "leads term %d, and so does %s", term, leader.machine.name)
	}
	r.leaders[term] = l
}

// checkLeaderEntry checks an entry that l knows to be in the log of the leader of term.
func (r *rules) checkLeaderEntry(l *process, term uint64, e entryID) {
	if e.term > term {
		r.broken(l, "has entry %d of term %d as the leader of term %d", e.index, e.term, term)
	}
	if c, ok := r.committed[e.index]; ok && c.by <= term && c.term != e.term {
		r.broken(l, "has entry %d of term %d from the log of term %d, but one of term %d was committed there", e.index, e.term, term, c.term)
	}
}

// storingTerm checks a write of the current term.
func (r *rules) storingTerm(l *process, term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkCommitIndex(l) // while the term in which it advanced is known
	stored := l.disk.term()
	interruptedBootstrap := stored == 1 && l.disk.lastIndex() == 0
	if term < stored && !interruptedBootstrap {
		r.broken(l, "stores term %d after term %d", term, stored)
	}
}

// storingVote checks a write of the candidate that l votes for in term.
func (r *rules) storingVote(l *process, term uint64, candidate string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if earlier, ok := r.votes[ballot{l.disk, term}]; ok && earlier != candidate {
		r.broken(l, "votes for %s and for %s in term %d", earlier, candidate, term)
	}
	r.votes[ballot{l.disk, term}] = candidate
}

// appending checks an entry that l appends to its log.
func (r *rules) appending(l *process, e *raft.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id, prev := entryID{e.Index, e.Term}, entryID{e.Index - 1, l.disk.termAt(e.Index - 1)}
	if first, ok := r.written[id]; !ok {
		r.written[id] = writtenEntry{e.Data, prev.term}
	} else if first.prevTerm != prev.term || !bytes.Equal(first.data, e.Data) {
		r.broken(l, "stores entry %d of term %d with other data, or after another entry, than another node", e.Index, e.Term)
	}
	r.checkLeaderEntry(l, e.Term, prev)
	r.checkLeaderEntry(l, e.Term, id)
}

// deleting checks the removal of the entries from lo to hi.
func (r *rules) deleting(l *process, lo, hi uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkCommitIndex(l) // while the entries are there
	d := l.disk
	for i := max(lo, d.snapshotIndex()+1); i <= min(hi, d.lastIndex()); i++ {
		if c, ok := r.committed[i]; ok && c.by <= d.term() && c.term == d.termAt(i) {
			r.broken(l, "deletes the committed entry %d", i)
		}
	}
}

// storingSnapshot checks a snapshot that l has taken or received.
func (r *rules) storingSnapshot(l *process, meta *raft.SnapshotMeta) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkCommitIndex(l)
	r.commit(l, entryID{meta.Index, meta.Term})
}

// checkCommitIndex checks the entries that l has committed since the last call.
func (r *rules) checkCommitIndex(l *process) {
	if l.isDead() {
		return // its goroutines run on, and their writes fail silently
	}
	d, p, index := l.disk, r.progressOf(l), r.commitIndex(l)
	if index > p.index {
		p.index = index
		if !r.mayCommit(l, index) {
			r.broken(l, "commits entry %d in term %d, although no request has verified it", index, d.term())
		}
	}
	// A leader counts itself before its own write has finished. Until then nothing is committed.
	for p.compared = max(p.compared, d.snapshotIndex()); p.compared < min(index, d.lastIndex()); {
		p.compared++
		r.commit(l, entryID{p.compared, d.termAt(p.compared)})
	}
}

func (r *rules) mayCommit(l *process, index uint64) bool {
	d, p := l.disk, r.progressOf(l)
	term := d.term()
	for req := range p.handling {
		if req.Term == term && index <= permittedCommit(req) {
			return true
		}
	}
	// Only the leader creates entries of its term, so a log that has one matches up to there.
	isOfTerm := d.termAt(index) == term
	isLeaderWriting := r.leaders[term] == l && index > d.lastIndex()
	return index <= p.verified[term] || index <= d.snapshotIndex() || isOfTerm || isLeaderWriting
}

func (r *rules) commit(l *process, e entryID) {
	c, ok := r.committed[e.index]
	switch {
	case !ok:
		r.committed[e.index] = committedEntry{term: e.term, by: max(e.term, l.disk.term())}
	case c.term != e.term:
		r.broken(l, "commits entry %d of term %d, but one of term %d was committed there", e.index, e.term, c.term)
	}
}
