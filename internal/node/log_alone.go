package node

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A single server has nobody to agree with. hashicorp/raft elects it when it starts, and applies what the log has. From then on the node writes
// the log itself, as raft would have: the next start finds no difference, nor does a cluster that it grows into. See docs/adr/0022.
//
// A volatile single server does not even write: nobody would ever read its log. Whoever has a command applies it in its own goroutine, and the
// proposer is left with ticks, and with what was in the queue before it led.

// ownLog is the log of a single server.
type ownLog struct {
	raft.LogStore
	fsm    *fsm
	fatal  func(error)
	failed func() error // why nothing can be written any more, or nil

	taken atomic.Bool // from raft
	last  uint64      // index of the newest entry, once it is taken; belongs to the proposer
}

var errTwoWriters = errors.New("raft writes to the log of a single server that is in service; the process must be started again")

// takeOver has the node write from now on.
func (l *ownLog) takeOver() error {
	last, err := l.LastIndex()
	l.last = last
	l.taken.Store(true)
	return err
}

// write appends an entry and, when it is on disk, applies it. The response is that of fsm.Apply.
func (l *ownLog) write(term uint64, data []byte) (response any, err error) {
	entry := &raft.Log{Index: l.last + 1, Term: term, Type: raft.LogCommand, Data: data, AppendedAt: time.Now()}
	if err := l.LogStore.StoreLog(entry); err != nil {
		return nil, err
	}
	l.last = entry.Index
	return l.fsm.Apply(entry), nil
}

// StoreLog and StoreLogs are for raft. An election is all for which it would write, and the only voter never loses one.
func (l *ownLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries of raft.
func (l *ownLog) StoreLogs(entries []*raft.Log) error {
	if !l.taken.Load() {
		return l.LogStore.StoreLogs(entries)
	}
	if err := l.failed(); err != nil {
		return err
	}
	l.fatal(errTwoWriters)
	return errTwoWriters
}

// needsNoLog tells whether nobody will ever read the log of this node.
func (n *Node) needsNoLog() bool {
	return n.volatile() && !n.clustered() && n.config.simulation().Applied == nil
}

// snapshotAlone does for a single server what raft does for others: it takes a snapshot, and cuts the log behind it.
func (n *Node) snapshotAlone(p *proposer) error {
	state, index, term, err := p.snapshot()
	if err != nil {
		return err
	}
	defer state.Release()
	members := n.raft.GetConfiguration()
	if err := members.Error(); err != nil {
		return err
	}
	sink, err := n.store.Snapshots().Create(raft.SnapshotVersionMax, index, term, members.Configuration(), index, nil)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	if err := state.Persist(sink); err != nil {
		return err
	}
	return n.cutLog(index)
}

// cutLog removes the entries up to index, except for the newest ones of the log.
func (n *Node) cutLog(index uint64) error {
	first, err := n.store.Log().FirstIndex()
	if err != nil {
		return err
	}
	last, err := n.store.Log().LastIndex()
	trailing := n.trailingLogs()
	if err != nil || last <= trailing || min(index, last-trailing) < first {
		return err
	}
	return n.store.Log().DeleteRange(first, min(index, last-trailing))
}

// snapshot begins a snapshot between two entries, and returns the newest that is in it.
func (p *proposer) snapshot() (state raft.FSMSnapshot, index, term uint64, err error) {
	p.turn.Lock()
	defer p.turn.Unlock()
	state, err = p.fsm.Snapshot()
	return state, p.fsm.applied.Load(), p.fsm.term, err
}

// unlogged returns what applies the commands of a server without a log; nil: there is a log.
func (n *Node) unlogged() *proposer {
	if p := n.direct.Load(); p != nil && p.noLog {
		return p
	}
	return nil
}

// applyHere commits a batch on a server without a log.
func (n *Node) applyHere(p *proposer, batch []Proposal, applied func()) {
	if p.applyDirect(batch, applied) {
		return
	}
	err := ErrUnavailable
	if n.isStopping() {
		err = ErrStopping
	}
	for i := range batch {
		batch[i].Err = cmp.Or(batch[i].Err, err)
	}
}

// applyDirect applies the commands of batch that have no error as one entry, in the calling
// goroutine. If applied is not nil, it is called when the outcomes are set, before any other entry
// is applied. applyDirect returns false, having done nothing, if this node is not the leader.
func (p *proposer) applyDirect(batch []Proposal, applied func()) bool {
	p.turn.Lock()
	defer p.turn.Unlock()
	now, term, ok := p.clock.read()
	if !ok {
		return false
	}
	size, calendar := 0, false
	for i := range batch {
		if b := &batch[i]; b.Err == nil {
			size, calendar = size+1, calendar || needsCalendar(b.Command)
		}
	}
	if size == 0 {
		return true
	}
	p.begin(term, now, calendar)
	for i := range batch {
		if b := &batch[i]; b.Err == nil {
			p.cmds = append(p.cmds, p.dated(b.Command))
		}
	}
	outcomes := p.applyEntry(now, size)[len(p.cmds)-size:]
	for i := range batch {
		if b := &batch[i]; b.Err == nil {
			b.Outcome, outcomes = outcomes[0], outcomes[1:]
		}
	}
	if applied != nil {
		applied()
	}
	if p.fsm.nextDeadline.Load() < int64(p.sleepsUntil) {
		p.queue.signal()
	}
	return true
}

// applyEntry applies p.cmds, so many of which are those of clients, as if they came from a log.
func (p *proposer) applyEntry(now locktable.Time, ofClients int) []locktable.Outcome {
	start := time.Now()
	outcomes := p.fsm.apply(p.fsm.applied.Load()+1, now, p.cmds)
	p.obs.Committed(ofClients, time.Since(start))
	return outcomes
}
