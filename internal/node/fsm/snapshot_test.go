package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// bufferSink keeps a snapshot in memory.
type bufferSink struct {
	bytes.Buffer
	closed, cancelled bool
}

func (s *bufferSink) Close() error { s.closed = true; return nil }

func (*bufferSink) ID() string { return "test" }

func (s *bufferSink) Cancel() error { s.cancelled = true; return nil }

// A snapshot shows the state at its start, despite concurrent renewals, releases, acquires, and
// pruning of history and used lock keys. Most of it is encoded while the table changes, which gives
// the race detector something to check.
func TestSnapshotIsConsistentDuringApply(t *testing.T) {
	f := New(Options{Schema: command.Current})
	index := uint64(0)
	do := func(cmds ...*command.Command) {
		index++
		data, err := command.Encode(command.NewEntry(1, int64(index), cmds))
		if err != nil {
			t.Fatal(err)
		}
		f.Apply(&raft.Log{Index: index, Term: 1, Data: data})
	}
	name := func(i int) string { return fmt.Sprintf("lock-%06d", i) }
	key := func(i int) string { return fmt.Sprintf("%032d", i) }
	acquire := func(i int) *command.Command {
		return command.FromAcquire(&command.Acquire{Name: name(i), Key: key(i), Ttl: int64(time.Hour), RequestId: uint64(i)})
	}
	release := func(i int) *command.Command {
		return command.FromRelease(&command.Release{Name: name(i), Key: key(i)})
	}
	do(command.FromRaise(&command.Raise{Version: 2}))
	settings := locktable.DefaultSettings()
	settings.MaxSpent, settings.MaxHistory = 2500, 2500
	do(command.FromConfigure(&command.Configure{Settings: settings}))
	const held = 4_000
	for i := range held {
		do(acquire(i))
	}
	for i := range 2 * int(settings.GetMaxSpent()) {
		do(acquire(held+i), release(held+i))
	}
	want := f.table.Hash()
	snap, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	written := make(chan struct{})
	sink := &bufferSink{}
	wg.Go(func() {
		defer close(written)
		err = snap.Persist(sink)
		snap.Release()
	})
	for i, over := 0, false; !over || i < held; i++ {
		renewed, gone := i*7919%held, i*104729%held
		do(command.FromRenew(&command.Renew{Key: key(renewed)}), release(gone), acquire(2*held+i), release(2*held+i))
		select {
		case <-written:
			over = true
		default:
		}
	}
	wg.Wait()
	if err != nil {
		t.Fatal(err)
	}
	_, got, err := f.readSnapshot(sink)
	if err != nil {
		t.Fatal(err)
	}
	if got.Hash() != want {
		t.Error("the snapshot does not show the state at its beginning")
	}
}

// Raft would silently fall back to an older snapshot.
func TestInvalidSnapshotIsFatal(t *testing.T) {
	var table strings.Builder
	if err := writeTable(&table, locktable.New(locktable.DefaultSettings())); err != nil {
		t.Fatal(err)
	}

	for name, content := range map[string]string{
		"no table":       snapshotMagic + "12345678 and no table",
		"another format": "DDS2" + "12345678" + table.String(),
	} {
		var fatalErr error
		f := New(Options{Schema: command.Current, Fatal: func(err error) { fatalErr = err }})
		err := f.Restore(io.NopCloser(strings.NewReader(content)))
		if !errors.Is(err, locktable.ErrBadSnapshot) || !errors.Is(fatalErr, locktable.ErrBadSnapshot) {
			t.Errorf("%s: got error %v and fatal error %v", name, err, fatalErr)
		}
	}
}

// Shutdown must not wait for a large snapshot.
func TestStopAbortsSnapshot(t *testing.T) {
	stop := make(chan struct{})
	f := New(Options{Schema: command.Current, Stop: stop})
	snap, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	close(stop)
	sink := &bufferSink{}
	if err := snap.Persist(sink); err == nil || !sink.cancelled || sink.closed {
		t.Errorf("got error %v, sink %+v", err, sink)
	}
	snap.Release()
}

// Snapshots use the format of the cluster version, so that older nodes can install them.
func TestSnapshotFormatFollowsClusterVersion(t *testing.T) {
	table := locktable.New(locktable.DefaultSettings())
	snapshot := func() []byte {
		s := table.Snapshot()
		defer s.Close()
		var out []byte
		for {
			chunk, err := s.Next(100)
			if err == io.EOF {
				return out
			}
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, chunk...)
		}
	}
	for level := uint32(1); level <= 3; level++ {
		table.Apply(1, []*command.Command{command.FromRaise(&command.Raise{Version: level})})
		for newest := uint32(1); newest <= 3; newest++ {
			got, err := locktable.RestoreUpTo(bytes.NewReader(snapshot()), newest)
			switch {
			case newest < level:
				if !errors.Is(err, command.ErrNotUnderstood) || !errors.Is(err, locktable.ErrBadSnapshot) {
					t.Errorf("level %d read by version %d: %v", level, newest, err)
				}
			case err != nil || got.Level() != level || got.Hash() != table.Hash():
				t.Errorf("level %d read by version %d: %v", level, newest, err)
			}
		}
	}
	table.Apply(2, []*command.Command{command.FromRaise(&command.Raise{Version: 2})})
	if table.Level() != 3 {
		t.Errorf("lowered to %d", table.Level())
	}
}
