package replication_test

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// noRoom is a disk on which no snapshot fits.
type noRoom struct {
	*raft.InmemStore
	*raft.InmemSnapshotStore

	id    []byte
	tries int // read it when the node is closed
}

func (d *noRoom) Log() raft.LogStore { return d.InmemStore }

func (d *noRoom) Stable() raft.StableStore { return d.InmemStore }

func (d *noRoom) Snapshots() raft.SnapshotStore { return d }

func (d *noRoom) Identity() []byte { return d.id }

func (d *noRoom) SaveIdentity(id []byte) error { d.id = id; return nil }

func (d *noRoom) Ended() bool { return false }

func (d *noRoom) Full() bool { return true }

func (d *noRoom) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	d.tries++
	return nil, syscall.ENOSPC
}

// On a full disk, each attempt writes until there is no room left, and for nothing.
func TestFailedSnapshotsAreNotHurried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &noRoom{InmemStore: raft.NewInmemStore(), InmemSnapshotStore: raft.NewInmemSnapshotStore()}
		n, err := TryOpen(t.Context(), node.Config{Simulation: &node.Simulation{
			Open:            func(o storage.Options) (*storage.Store, error) { return storage.OpenOn(o, disk) },
			SnapshotEntries: 1, Elapsed: time.Since, Wall: time.Now,
		}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // virtual
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if disk.tries < 2 || disk.tries > 10 {
			t.Errorf("%d attempts in a minute", disk.tries)
		}
	})
}

// The log is cut by size, and by the number of its entries, since each takes time at the next start.
func TestWhenASnapshotIsWanted(t *testing.T) {
	n := Open(t, "")
	for _, c := range []struct {
		bytes, entries int64
		want           bool
	}{
		{0, 0, false},
		{replication.DefaultSnapshotBytes - 1, replication.MinSnapshotEntries - 1, false},
		{replication.DefaultSnapshotBytes, 0, true},
		{0, replication.MinSnapshotEntries + 1, true},
	} {
		if got := n.Replicator.NeedsSnapshot(c.bytes, c.entries); got != c.want {
			t.Errorf("%d bytes, %d entries: %v", c.bytes, c.entries, got)
		}
	}
}
