package node

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/backup"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Locks of a snapshot that are looked at in one turn of fsm.mu. It takes some 20 microseconds, which is how long an entry
// may have to wait.
const snapshotChunk = 64

// A snapshot is not urgent: after so many chunks, some 0.6 ms of work, it leaves its processor to others for a while. A million
// locks take two seconds then instead of 0.7, and the slowest hundredth of the pairs beside it 8.7 ms instead of 13.4 (4.4
// without a snapshot), on two cores with the clients on them.
const (
	snapshotBurst = 16
	snapshotRest  = time.Millisecond
)

// Bytes of a snapshot that are written at once.
const snapshotWrite = 64 << 10

// fsm feeds the lock table with committed entries. hashicorp/raft calls Apply, Snapshot and Restore one at a time.
type fsm struct {
	schema   *command.Schema
	stop     <-chan struct{} // closed: snapshots are broken off
	fatal    func(error)
	observer Observer
	waiters  *waiters
	results  *remoteResults
	journal  journal
	seen     func(*raft.Log, func(func(*locktable.Table))) // nil, or what a simulation wants to be told

	// The entry that the proposer of this node has in flight, to spare decoding it again.
	own atomic.Pointer[ownEntry]
	log *parallelLog // nil: all that is applied is on disk

	mu    sync.Mutex // guards the table, also against readers
	table *locktable.Table

	began     time.Time    // carries the monotonic reading
	appliedAt atomic.Int64 // when the newest entry was applied, since then

	term         uint64        // of the newest applied entry; belongs to whoever applies
	applied      atomic.Uint64 // index of the newest applied entry
	progress     progress
	live         atomic.Bool   // false while old entries are replayed: their events are no news
	level        atomic.Uint32 // the table's
	grace        atomic.Int64  // how long a place lasts without its client, a time.Duration
	access       atomic.Pointer[locktable.AccessTokens]
	newest       atomic.Int64 // the table's time, a locktable.Time
	nextDeadline atomic.Int64 // locktable.Time, or math.MaxInt64
	logBytes     atomic.Int64 // applied since the last snapshot
	logEntries   atomic.Int64 // the same, in entries
}

func newFSM(c Config, w *waiters, results *remoteResults, stop <-chan struct{}) *fsm {
	f := &fsm{
		schema: c.schema, stop: stop, fatal: c.Fatal, observer: c.Observer, waiters: w, results: results,
		table: locktable.New(locktable.DefaultSettings()), began: time.Now(),
	}
	f.seen = c.simulation().Applied
	f.publish()
	return f
}

// Apply executes one committed entry and returns its outcomes, valid until the next call.
func (f *fsm) Apply(l *raft.Log) any {
	if f.log != nil {
		if err := f.log.synced(l.Index); err != nil {
			return err // the store has failed, and with it the process
		}
	}
	e, err := f.decode(l.Data)
	if err != nil {
		// Others may understand it. Going on without it would make this replica lie.
		err = fmt.Errorf("log entry %d: %w", l.Index, err)
		f.fatal(err)
		return err
	}
	f.logBytes.Add(int64(len(l.Data)))
	f.logEntries.Add(1)
	f.term = l.Term
	now := locktable.Time(e.GetTime())
	if e.GetTerm() != l.Term {
		now = 0 // the clock stands still
	}
	outcomes := f.apply(l.Index, now, e.GetCommands())
	if f.seen != nil {
		f.seen(l, f.view)
	}
	return outcomes
}

// ownEntry is an entry together with its encoded form.
type ownEntry struct {
	data  []byte
	entry *command.Entry
}

// decode returns the entry that data holds. On the node that proposed it, raft hands over the very bytes that were
// proposed, so their content is known. That saves an eighth of the cost of a command, and half of its allocations
// (BenchmarkPropose, volatile, 64 clients: 6.6 to 5.8 µs and 22 to 12 allocations for a pair).
func (f *fsm) decode(data []byte) (*command.Entry, error) {
	if own := f.own.Load(); own != nil && len(data) == len(own.data) && len(data) > 0 && &data[0] == &own.data[0] {
		return own.entry, nil
	}
	return f.schema.Decode(data)
}

// apply has the table execute the commands of an entry, tells whom it concerns, and returns the outcomes, valid until the next call. There is
// one call at a time.
func (f *fsm) apply(index uint64, now locktable.Time, cmds []*command.Command) []locktable.Outcome {
	now, wall, outcomes, events := f.execute(now, cmds)
	f.journal.addEntry(index, now, wall, events)
	f.advance(index)
	if f.live.Load() {
		f.waiters.deliver(now, events)
		f.results.add(now, events)
		f.observer.Applied(cmds, outcomes, events)
	}
	return outcomes
}

// execute returns the table's time after the commands, the calendar's (0: unknown), and what came of them.
func (f *fsm) execute(at locktable.Time, cmds []*command.Command) (now locktable.Time, wall int64, outcomes []locktable.Outcome, events []locktable.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	outcomes, events = f.table.Apply(at, cmds)
	f.publish()
	wall, _ = f.table.Calendar(f.table.Now())
	return f.table.Now(), wall, outcomes, events
}

// publish keeps what is asked for often, outside of the lock.
func (f *fsm) publish() {
	f.newest.Store(int64(f.table.Now()))
	f.level.Store(f.table.Level())
	f.grace.Store(f.table.Settings().GetWaiterGrace())
	if now := f.table.AccessToken(); f.access.Load() != now {
		f.access.Store(now)
	}
	if at, ok := f.table.NextCheck(); ok {
		f.nextDeadline.Store(int64(at))
	} else {
		f.nextDeadline.Store(math.MaxInt64)
	}
}

// now returns the time of the newest entry.
func (f *fsm) now() locktable.Time { return locktable.Time(f.newest.Load()) }

// view calls g with the table. g must be brief: no entry is applied meanwhile.
func (f *fsm) view(g func(*locktable.Table)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	g(f.table)
}

// Snapshot begins a snapshot of the present state. Writing it out goes on while entries are applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logBytes.Store(0)
	f.logEntries.Store(0)
	return &fsmSnapshot{fsm: f, snap: f.table.Snapshot(), applied: f.applied.Load()}, nil
}

// snapshot begins a snapshot that is not raft's: the log is not cut after it. The header may name the entry before the
// newest that is in the state.
func (f *fsm) snapshot() (*fsmSnapshot, backup.Header) {
	f.mu.Lock()
	defer f.mu.Unlock()
	applied := f.applied.Load()
	return &fsmSnapshot{fsm: f, snap: f.table.Snapshot(), applied: applied}, tableHeader(f.table, applied)
}

// advance notes that everything up to index is applied, and wakes those who wait for it.
func (f *fsm) advance(index uint64) {
	f.applied.Store(index)
	f.appliedAt.Store(int64(time.Since(f.began)))
	f.progress.reached(index)
}

// sinceApplied is how long ago anything was applied here.
func (f *fsm) sinceApplied() time.Duration {
	return time.Since(f.began) - time.Duration(f.appliedAt.Load())
}

// awaitApplied returns when everything up to index is applied here.
func (f *fsm) awaitApplied(ctx context.Context, index uint64) error {
	if f.applied.Load() >= index {
		return nil
	}
	reached, leave := f.progress.await(index)
	defer leave()
	if f.applied.Load() >= index {
		return nil
	}
	select {
	case <-reached:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A snapshot of the state machine begins with these bytes and the index of the newest applied entry, 8 bytes, big-endian.
// The table follows.
const snapshotMagic = "DDS1"

// Restore replaces the table by the one that r holds.
func (f *fsm) Restore(r io.ReadCloser) error {
	applied, t, err := f.readSnapshot(r)
	if err = errors.Join(err, r.Close()); err != nil {
		err = fmt.Errorf("restore snapshot: %w", err)
		if errors.Is(err, locktable.ErrBadSnapshot) {
			f.fatal(err) // raft would go on with an older snapshot, or try this one for ever
		}
		return err
	}
	f.replace(t)
	f.journal.begin(applied)
	f.advance(applied)
	// Whatever happened in between, the parked clients have not been told.
	f.view(f.waiters.recheck)
	return nil
}

func (f *fsm) readSnapshot(r io.Reader) (applied uint64, t *locktable.Table, err error) {
	var head [len(snapshotMagic) + 8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil || string(head[:len(snapshotMagic)]) != snapshotMagic {
		return 0, nil, fmt.Errorf("%w: it does not begin as one", locktable.ErrBadSnapshot)
	}
	t, err = locktable.RestoreUpTo(r, f.schema.Version())
	return binary.BigEndian.Uint64(head[len(snapshotMagic):]), t, err
}

func (f *fsm) replace(t *locktable.Table) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.table = t
	f.publish()
	f.logBytes.Store(0)
	f.logEntries.Store(0)
}

// fsmSnapshot writes a snapshot in turns with the entries that are applied meanwhile.
type fsmSnapshot struct {
	fsm     *fsm
	snap    *locktable.Snapshot
	applied uint64
	chunks  int
}

func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.write(sink); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return sink.Close()
}

func (s *fsmSnapshot) write(w io.Writer) error {
	out := bufio.NewWriterSize(w, snapshotWrite)
	if _, err := out.Write(snapshotHead(s.applied)); err != nil {
		return err
	}
	for {
		chunk, err := s.next()
		if err == io.EOF {
			return out.Flush()
		}
		if err == nil {
			_, err = out.Write(chunk)
		}
		if err != nil {
			return err
		}
	}
}

// next returns the next chunk, valid until the next call. Everybody else goes first: fsm.mu is held only while the locks are
// looked at, and between two chunks all goroutines that can run do. Who takes a free mutex again at once can keep away one who
// is woken for it, until that one has waited for a millisecond, and then for a processor, which here were 10 to 30 ms for an
// entry of the log.
func (s *fsmSnapshot) next() ([]byte, error) {
	select {
	case <-s.fsm.stop:
		return nil, ErrStopping
	default:
	}
	if s.chunks++; s.chunks%snapshotBurst == 0 {
		time.Sleep(snapshotRest)
	} else {
		runtime.Gosched()
	}
	if err := s.collect(); err != nil {
		return nil, err
	}
	return s.snap.Encode()
}

func (s *fsmSnapshot) collect() error {
	s.fsm.mu.Lock()
	defer s.fsm.mu.Unlock()
	return s.snap.Collect(snapshotChunk)
}

func (s *fsmSnapshot) Release() {
	s.fsm.mu.Lock()
	defer s.fsm.mu.Unlock()
	s.snap.Close()
}
