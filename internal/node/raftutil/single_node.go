package raftutil

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A single server has no other node to agree with. Raft elects it at startup and replays the log.
// From then on the node appends entries and takes snapshots itself, in Raft's format, so that
// neither a restart nor growing into a cluster notices the difference. See docs/adr/0016.

// singleNodeLog is the log store of a single server. It ensures that there is only one writer.
type singleNodeLog struct {
	raft.LogStore
	fsm      raft.FSM
	fatal    func(error)
	storeErr func() error // the failure that has stopped the store, or nil

	takenOver atomic.Bool
	last      uint64 // index of the last entry after the takeover; used only by the proposer
}

var errTwoWriters = errors.New("raft tried to write to the log that a single server manages itself; restart the server")

// TakeOverLog makes Apply append to the log directly. It is for a single server that has been
// elected and has applied its log.
func (e *Engine) TakeOverLog() (err error) {
	e.single.last, err = e.single.LastIndex()
	e.single.takenOver.Store(true)
	return err
}

// append writes an entry, applies it once it is on disk, and returns the FSM's response.
func (l *singleNodeLog) append(term uint64, data []byte) (response any, err error) {
	entry := &raft.Log{Index: l.last + 1, Term: term, Type: raft.LogCommand, Data: data, AppendedAt: time.Now()}
	if err := l.LogStore.StoreLog(entry); err != nil {
		return nil, err
	}
	l.last = entry.Index
	return l.fsm.Apply(entry), nil
}

// StoreLog implements raft.LogStore.
func (l *singleNodeLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. After the takeover Raft would write only because of an
// election, and the only voter never loses leadership.
func (l *singleNodeLog) StoreLogs(entries []*raft.Log) error {
	if !l.takenOver.Load() {
		return l.LogStore.StoreLogs(entries)
	}
	if err := l.storeErr(); err != nil {
		return err // the store has reported this cause, which errTwoWriters must not hide
	}
	l.fatal(errTwoWriters)
	return errTwoWriters
}

// SaveSnapshot stores state as the snapshot at index and term, and compacts the log. It replaces
// Snapshot after TakeOverLog, because Raft no longer knows which entries have been applied.
func (e *Engine) SaveSnapshot(state raft.FSMSnapshot, index, term uint64) error {
	members := raft.Configuration{Servers: e.ConfiguredServers()}
	sink, err := e.opts.Store.Snapshots().Create(raft.SnapshotVersionMax, index, term, members, index, nil)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	if err := state.Persist(sink); err != nil {
		return err
	}

	log, trailing := e.opts.Store.Log(), e.opts.TrailingLogs
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil || last <= trailing {
		return err
	}

	upTo := min(index, last-trailing) // keep the trailing entries, and those that the snapshot lacks
	if upTo < first {
		return nil
	}
	return log.DeleteRange(first, upTo)
}
