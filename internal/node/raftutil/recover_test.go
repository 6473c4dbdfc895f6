package raftutil_test

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// A crash between the two writes of raft.BootstrapCluster must not keep the server from starting.
func TestInterruptedBootstrapIsRetried(t *testing.T) {
	dir := t.TempDir()
	s := OpenStore(t, dir)
	setTerm(raftutil.BootstrapTerm)(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a", "b"} {
		n := Open(t, dir)
		MustAcquire(t, n, AcquireCmd("db", key, 0), locktable.Granted)
		MustRelease(t, n, "db", key)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A node that has taken part in an election, or has entries or a snapshot, must not bootstrap
// again.
func TestHasState(t *testing.T) {
	for name, c := range map[string]struct {
		make func(*testing.T, *storage.Store)
		past bool
	}{
		"nothing":        {func(*testing.T, *storage.Store) {}, false},
		"the first term": {setTerm(raftutil.BootstrapTerm), false},
		"a later term":   {setTerm(raftutil.BootstrapTerm + 1), true},
		"an entry":       {func(t *testing.T, s *storage.Store) { storeEntry(t, s, 1) }, true},
		"the first term and an entry": {func(t *testing.T, s *storage.Store) {
			setTerm(raftutil.BootstrapTerm)(t, s)
			storeEntry(t, s, 1)
		}, true},
		"the first term and a snapshot": {func(t *testing.T, s *storage.Store) {
			setTerm(raftutil.BootstrapTerm)(t, s)
			storeSnapshot(t, s, 1, 1)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := OpenStore(t, t.TempDir())
			defer func() { _ = s.Close() }()
			c.make(t, s)
			engine := raftutil.New(raftutil.Options{Store: s, Logger: slog.New(slog.DiscardHandler)})
			for range 2 {
				if past, err := engine.HasState(); err != nil || past != c.past {
					t.Errorf("has state: %v (want %v), %v", past, c.past, err)
				}
			}
		})
	}
}

func setTerm(term uint64) func(*testing.T, *storage.Store) {
	return func(t *testing.T, s *storage.Store) {
		if err := s.Stable().SetUint64([]byte(raftutil.KeyCurrentTerm), term); err != nil {
			t.Fatal(err)
		}
	}
}

// The bootstrapping node was interrupted, and the other two are still waiting for it.
func TestInterruptedClusterBootstrapIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrioWith(t, &node.Simulation{Open: func(o storage.Options) (*storage.Store, error) {
			s := storage.OpenVolatile(o)
			if o.Name == "n1" {
				setTerm(raftutil.BootstrapTerm)(t, s)
			}
			return s, nil
		}})
		_, leader := c.Leader()
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
	})
}

func storeEntry(t *testing.T, s *storage.Store, index uint64) {
	t.Helper()
	if err := s.Log().StoreLog(&raft.Log{Index: index, Term: 1, Type: raft.LogNoop}); err != nil {
		t.Fatal(err)
	}
}

func storeSnapshot(t *testing.T, s *storage.Store, index, term uint64) {
	t.Helper()
	_, transport := raft.NewInmemTransport("")
	sink, err := s.Snapshots().Create(raft.SnapshotVersionMax, index, term, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
}

// A crash between installing a snapshot and removing the old log leaves a log that ends before the
// snapshot, or conflicts with it. Such a log is dropped, and one that continues the snapshot is kept.
func TestDropSupersededLog(t *testing.T) {
	for _, c := range []struct {
		snapshot, term uint64
		kept           bool
	}{{0, 1, true}, {5, 1, true}, {10, 1, true}, {11, 1, false}, {30, 1, false}, {5, 2, false}, {10, 2, false}} {
		s := OpenStore(t, t.TempDir())
		for i := range uint64(10) {
			storeEntry(t, s, i+1)
		}
		if c.snapshot > 0 {
			storeSnapshot(t, s, c.snapshot, c.term)
		}
		if err := raftutil.DropSupersededLog(s.Log(), s.Snapshots()); err != nil {
			t.Fatal(err)
		}
		last, err := s.Log().LastIndex()
		if err != nil || (last == 10) != c.kept {
			t.Errorf("snapshot %d of term %d: the log ends at %d, %v", c.snapshot, c.term, last, err)
		}
		if err := s.Log().StoreLog(&raft.Log{Index: max(last, c.snapshot) + 1, Term: 2, Type: raft.LogNoop}); err != nil {
			t.Errorf("snapshot %d of term %d: what comes next: %v", c.snapshot, c.term, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The log before the snapshot has been compacted, so only the snapshot can tell.
func TestHasAlwaysBeenAloneAfterCompaction(t *testing.T) {
	for _, row := range []struct {
		name               string
		servers            []raft.Server
		configurationIndex uint64
		want               bool
	}{
		{"bootstrapped alone", []raft.Server{{ID: "n1"}}, 1, true},
		{"bootstrapped with another node", []raft.Server{{ID: "n1"}, {ID: "n2"}}, 1, false},
		{"alone again", []raft.Server{{ID: "n1"}}, 4, false},
	} {
		store := storage.OpenVolatile(storage.Options{})
		_, transport := raft.NewInmemTransport("")
		members := raft.Configuration{Servers: row.servers}
		sink, err := store.Snapshots().Create(raft.SnapshotVersionMax, 5, 1, members, row.configurationIndex, transport)
		if err != nil {
			t.Fatal(err)
		}
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		storeEntry(t, store, 6)

		if alone, err := raftutil.New(raftutil.Options{Store: store}).HasAlwaysBeenAlone(); alone != row.want || err != nil {
			t.Errorf("%s: got %v, error %v; want %v", row.name, alone, err, row.want)
		}
	}
}
