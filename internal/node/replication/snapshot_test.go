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

// fullDisk is a disk without space for a snapshot.
type fullDisk struct {
	*raft.InmemStore
	*raft.InmemSnapshotStore

	id    []byte
	tries int // read it after closing the node
}

func (d *fullDisk) Log() raft.LogStore { return d.InmemStore }

func (d *fullDisk) Stable() raft.StableStore { return d.InmemStore }

func (d *fullDisk) Snapshots() raft.SnapshotStore { return d }

func (d *fullDisk) Identity() []byte { return d.id }

func (d *fullDisk) SaveIdentity(id []byte) error { d.id = id; return nil }

func (d *fullDisk) Ended() bool { return false }

func (d *fullDisk) Full() bool { return true }

func (d *fullDisk) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	d.tries++
	return nil, syscall.ENOSPC
}

func TestFailedSnapshotsAreRetriedSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fullDisk{InmemStore: raft.NewInmemStore(), InmemSnapshotStore: raft.NewInmemSnapshotStore()}
		n, err := TryOpen(t.Context(), node.Config{Simulation: &node.Simulation{
			Open:            func(o storage.Options) (*storage.Store, error) { return storage.OpenOn(o, disk) },
			SnapshotEntries: 1, Elapsed: time.Since, Wall: time.Now,
		}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if disk.tries < 2 || disk.tries > 10 {
			t.Errorf("got %d attempts in a minute", disk.tries)
		}
	})
}

func TestSnapshotThresholds(t *testing.T) {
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
