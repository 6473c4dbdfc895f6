package fsm

import (
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/journal"
)

// applyNext applies the next log entry, whose cluster time is its index, and returns its size.
func applyNext(t *testing.T, f *FSM, cmds ...*command.Command) (size int64) {
	t.Helper()
	index := f.AppliedIndex() + 1
	data, err := command.Encode(command.NewEntry(1, int64(index), cmds))
	if err != nil {
		t.Fatal(err)
	}
	if err, failed := f.Apply(&raft.Log{Index: index, Term: 1, Data: data}).(error); failed {
		t.Fatal(err)
	}
	return int64(len(data))
}

// install replaces the state of follower with a snapshot of leader.
func install(t *testing.T, follower, leader *FSM) {
	t.Helper()
	snap, _, _ := leader.BeginSnapshot()
	defer snap.Release()

	sink := &bufferSink{}
	if err := snap.Persist(sink); err != nil {
		t.Fatal(err)
	}
	if err := follower.Restore(io.NopCloser(sink)); err != nil {
		t.Fatal(err)
	}
}

// In an idle cluster, no entry may follow the snapshot for a long time. Until then, the node must not
// go on with its old access tokens, or hold up reads.
func TestInstalledSnapshotTakesEffectAtOnce(t *testing.T) {
	leader, follower := New(Options{Schema: command.Current}), New(Options{Schema: command.Current})
	applyNext(t, leader, command.FromRaise(&command.Raise{Version: 4}))
	applyNext(t, leader, command.FromPutAccessToken(&command.PutAccessToken{AccessToken: &command.AccessToken{
		Name: "ops", Rights: []string{"admin"}, Sha256: make([]byte, sha256.Size), Sha1Twice: make([]byte, sha1.Size),
	}}))

	install(t, follower, leader)

	if got := follower.AccessTokens().Changes; got != 1 {
		t.Errorf("the follower knows of %d changes to access tokens, want 1", got)
	}
	if follower.Level() != 4 || follower.Now() != 2 || follower.AppliedIndex() != 2 {
		t.Errorf("got cluster version %d, time %d and index %d; want 4, 2 and 2",
			follower.Level(), follower.Now(), follower.AppliedIndex())
	}
}

// The events of the entries that a snapshot replaces are lost, and a watch must be told (L5).
func TestWatchMissesTheEventsOfAnInstalledSnapshot(t *testing.T) {
	leader, follower := New(Options{Schema: command.Current}), New(Options{Schema: command.Current})
	reader := follower.Journal().NewReader(follower.Journal().End(), func(*locktable.Event) bool { return true }, nil)
	applyNext(t, leader, acquires(1, "")...)

	install(t, follower, leader)

	if events, err := reader.Next(t.Context(), 1, 0); !errors.Is(err, journal.ErrMissed) {
		t.Errorf("got %d events and error %v, want ErrMissed", len(events), err)
	}
}

// These sizes trigger the next snapshot.
func TestLogSizeCountsFromTheLastSnapshot(t *testing.T) {
	leader, follower := New(Options{Schema: command.Current}), New(Options{Schema: command.Current})
	check := func(when string, f *FSM, wantBytes, wantEntries int64) {
		t.Helper()
		if bytes, entries := f.LogSinceSnapshot(); bytes != wantBytes || entries != wantEntries {
			t.Errorf("%s: got %d bytes in %d entries, want %d in %d", when, bytes, entries, wantBytes, wantEntries)
		}
	}

	applyNext(t, follower)
	check("after two entries", leader, applyNext(t, leader)+applyNext(t, leader), 2)

	install(t, follower, leader)
	check("after writing a snapshot", leader, 0, 0)
	check("after installing a snapshot", follower, 0, 0)
}
