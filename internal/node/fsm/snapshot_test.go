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

// A snapshot shows the state at its beginning, whatever is applied while it is written: renewals and releases of locks that are
// yet to come, new ones, and past holds and spent keys that are forgotten. Most of it is encoded while the table goes on, so
// that the race detector has something to say here.
func TestSnapshotBesideEntries(t *testing.T) {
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

// A snapshot that the table refuses ends the server: raft would go on with an older one, and keep the reason to itself.
func TestBadSnapshotEndsTheServer(t *testing.T) {
	var told error
	f := New(Options{Schema: command.Current, Fatal: func(err error) { told = err }})
	bad := io.NopCloser(strings.NewReader(snapshotMagic + "12345678 and no table"))
	if err := f.Restore(bad); !errors.Is(err, locktable.ErrBadSnapshot) || !errors.Is(told, locktable.ErrBadSnapshot) {
		t.Errorf("it returns %v, and ends with %v", err, told)
	}
}

// A node that stops does not wait until a large snapshot is written.
func TestCloseBreaksOffASnapshot(t *testing.T) {
	stop := make(chan struct{})
	f := New(Options{Schema: command.Current, Stop: stop})
	snap, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	close(stop)
	sink := &bufferSink{}
	if err := snap.Persist(sink); err == nil || !sink.cancelled || sink.closed {
		t.Errorf("error %v, sink %+v", err, sink)
	}
	snap.Release()
}

// As long as the level is old, so is the form of snapshots: an older node can be brought up to date with one.
func TestSnapshotHasTheFormOfTheLevel(t *testing.T) {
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
