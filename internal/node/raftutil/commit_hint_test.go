package raftutil_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// slowestReadAfterWrite returns the longest time that a follower takes to read its own write. The
// in-memory network has no latency, so any delay comes from waiting for a timer.
func slowestReadAfterWrite(t *testing.T, f *Node) (slowest time.Duration) {
	t.Helper()
	for range 20 {
		key := node.NewKey()
		MustAcquire(t, f, AcquireCmd(key, key, 0), locktable.Granted)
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
		c := OpenTrio(t)
		if took := slowestReadAfterWrite(t, c.Followers()[0]); took != 0 {
			t.Errorf("read waited %v for a timer, want 0", took)
		}
	})
}

// The other follower completes the quorum, so the hint arrives before the entry is in the log.
func TestFollowerReadCompletesWhenEntryArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		time.Sleep(5 * time.Second) // until the cluster is idle
		f := c.Followers()[0]
		disk := disks.Log(f.Store.Name())
		disk.Gate.Lock()
		MustAcquire(t, f, AcquireCmd("db", "a", 0), locktable.Granted)
		const stall = time.Millisecond
		time.AfterFunc(stall, disk.Gate.Unlock)
		start := time.Now()
		if QueueLen(t, f, "db"); time.Since(start) != stall {
			t.Errorf("read took %v, want %v", time.Since(start), stall)
		}
	})
}
