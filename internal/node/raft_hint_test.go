package node

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// slowestReadAfterWrite returns the longest time that a follower takes to read its own write. The
// in-memory network has no latency, so any delay comes from waiting for a timer.
func slowestReadAfterWrite(t *testing.T, f *Node) (slowest time.Duration) {
	t.Helper()
	for range 20 {
		key := NewKey()
		mustAcquire(t, f, acquireCmd(key, key, 0), locktable.Granted)
		start, held := time.Now(), false
		err := f.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) { _, held = table.Lock(key, 1) })
		if err != nil || !held {
			t.Fatalf("read after write: held %v, error %v", held, err)
		}
		slowest = max(slowest, time.Since(start))
	}
	return slowest
}

func TestFollowerReadDoesNotWaitForCommitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrio(t)
		if took := slowestReadAfterWrite(t, c.followers()[0]); took != 0 {
			t.Errorf("read waited %v for a timer, want 0", took)
		}
	})
}

// The other follower completes the quorum, so the hint arrives before the entry is in the log.
func TestFollowerReadCompletesWhenEntryArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks sync.Map // *gatedLog by node name
		c := openTrioOf(t, &Simulation{Open: func(o storage.Options) (*storage.Store, error) {
			m := &memory{log: newGatedLog(), StableStore: raft.NewInmemStore(), SnapshotStore: raft.NewInmemSnapshotStore()}
			disks.Store(o.Name, m.log)
			return storage.OpenOn(o, m)
		}})
		time.Sleep(5 * time.Second) // virtual, until the cluster is idle
		f := c.followers()[0]
		disk, _ := disks.Load(f.store.Name())
		disk.(*gatedLog).gate.Lock()
		mustAcquire(t, f, acquireCmd("db", "a", 0), locktable.Granted)
		const stall = time.Millisecond
		time.AfterFunc(stall, disk.(*gatedLog).gate.Unlock)
		start := time.Now()
		if waiting(t, f, "db"); time.Since(start) != stall {
			t.Errorf("read took %v, want %v", time.Since(start), stall)
		}
	})
}

func TestFollowerReadFromOlderLeaderWaitsForCommitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrio(t)
		c.mu.Lock()
		c.readIndex = func(at *command.ReadIndexAt) { at.Term, at.LeaderId, at.LeaderAddress = 0, "", "" }
		c.mu.Unlock()
		if took := slowestReadAfterWrite(t, c.followers()[0]); took < LAN.Commit || took > 2*LAN.Commit {
			t.Errorf("read took %v, want one or two times the commit timeout of %v", took, LAN.Commit)
		}
	})
}
