package replication

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// A leader that is far from its quorum has several entries in flight (overlap.go). One goroutine still
// reads the clock, builds the entries and finishes them, so commands keep their order, and cluster time
// never goes back. These rules make that safe:
//
//  1. An entry follows another only once that one is in the log. Raft rejects entries during a leadership
//     transfer, and accepts them again if the transfer fails. An acquire could otherwise be rejected and
//     return to the queue, while the Abandon behind it is committed and finds nothing to withdraw.
//  2. After a failure nothing more is proposed, and all entries in flight end before the role changes.
//  3. The leader decides by the lock table what is due, and the table does not reflect the entries in
//     flight. A tick therefore leaves only when nothing is in flight, and no entry follows one that has
//     the leader's own commands. Either would be repeated for a whole round trip.
//  4. Nothing overlaps while the disk is full. Several entries would be written at once, and might not
//     fit into the space that the storage has reserved.

// submitted is the result of an entry. It is valid once the entry's flight has ended.
type submitted struct {
	outcomes []locktable.Outcome
	err      error
	took     time.Duration
}

// proposeOverlapping is like proposeEntry for the next batch, or a tick, but proposes further batches
// meanwhile. It returns when no entry is in flight.
func (r *Replicator) proposeOverlapping(window *raftutil.Window) (leads bool) {
	r.fsm.CopyOutcomes(true)
	defer r.fsm.CopyOutcomes(false)

	entries := &overlapping[*submitted]{r: r, window: window}
	mayFollow, leads := r.submitEntry(entries)
	for window.Len() > 0 {
		var roundTrip time.Duration // with 0, nothing follows
		if leads && mayFollow && !r.opts.Store.Full() {
			roundTrip = r.quorumDistance()
		}

		if ended := entries.await(roundTrip); !ended {
			mayFollow, leads = r.submitEntry(entries)
		} else if !r.finishOldestEntry(entries) {
			leads = false
		}
	}
	return leads
}

// submitEntry passes the next batch to Raft, and reports whether another entry may follow it. If the node
// no longer leads, the batch stays in the queue.
func (r *Replicator) submitEntry(entries *overlapping[*submitted]) (mayFollow, leads bool) {
	proposer := &r.proposer
	proposer.mu.Lock()
	defer proposer.mu.Unlock()

	batch, term, now, leads := r.buildEntry(r.queue.take(nil))
	if !leads {
		return false, false
	}
	commands := len(proposer.cmds)
	leadersCommands := commands - len(batch)
	data, err := command.Encode(r.opts.Schema.NewEntry(term, int64(now), proposer.cmds))
	if err != nil {
		return false, r.finishEntry(batch, nil, fmt.Errorf("%w: %w", nodeerr.ErrMalformed, err), 0)
	}

	entry, start := &submitted{}, time.Now()
	flight := entries.add(batch, entry)
	if r.opts.BeforePropose != nil {
		r.opts.BeforePropose()
	}
	appended := r.engine.Submit(data, labelOf(batch, leadersCommands), func(response any, err error) {
		entry.outcomes, entry.err = outcomesOf(response, err, commands)
		entry.took = time.Since(start)
		flight.End()
	})
	return appended && leadersCommands == 0, true
}

// finishOldestEntry calls finishEntry for the oldest entry, whose flight has ended.
func (r *Replicator) finishOldestEntry(entries *overlapping[*submitted]) (leads bool) {
	r.proposer.mu.Lock()
	defer r.proposer.mu.Unlock()

	batch, entry := entries.remove()
	return r.finishEntry(batch, entry.outcomes, entry.err, entry.took)
}
