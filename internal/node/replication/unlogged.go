package replication

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

// applyDirect applies the proposals without an error as one entry, in the calling goroutine. If
// applied is not nil, it is called once the outcomes are set, before any other entry is applied.
//
// An in-memory single server commits this way, because nothing would ever read its log. Its leader
// loop is left with ticks, and with commands that were queued before the election.
func (r *Replicator) applyDirect(batch []Proposal, applied func()) {
	p := &r.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	now, term, ok := r.cluster.LeaderTime()
	size, needWallClock := 0, false
	for i := range batch {
		b := &batch[i]
		if b.Err != nil {
			continue
		}
		switch {
		case ok:
			size, needWallClock = size+1, needWallClock || needsWallClock(b.Command)
		case r.cluster.IsStopping():
			b.Err = nodeerr.ErrStopping
		default:
			b.Err = nodeerr.ErrUnavailable
		}
	}
	if size == 0 {
		return
	}
	r.beginEntry(term, now, needWallClock)
	for i := range batch {
		b := &batch[i]
		if b.Err != nil {
			continue
		}
		p.cmds = append(p.cmds, r.withWallClock(b.Command))
	}
	start := time.Now()
	outcomes := r.fsm.ApplyUnlogged(now, p.cmds)[len(p.cmds)-size:]
	r.opts.Committed(size, time.Since(start))
	for i := range batch {
		b := &batch[i]
		if b.Err != nil {
			continue
		}
		b.Outcome, outcomes = outcomes[0], outcomes[1:]
	}
	if applied != nil {
		applied()
	}
	if r.fsm.NextDeadline() < p.sleepsUntil {
		r.queue.signal() // the leader loop must tick earlier than it planned
	}
}
