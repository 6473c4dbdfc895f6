package replication_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// stale returns whether the lock db is held as n has it, and how old that is.
func stale(n *Node) (held bool, age time.Duration) {
	n.ReadStale(func(t *locktable.Table, _ uint64, a time.Duration) {
		_, held = t.Lock("db", 1)
		age = a
	})
	return held, age
}

// A follower whose disk is held up hears from the leader all the time, and says how old its data is nevertheless.
func TestAgeOfStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		name, leader := c.Leader()
		f := c.Followers()[0]
		time.Sleep(time.Second) // virtual
		for range 100 {
			if _, age := stale(f); age > 2*replication.StalenessInterval {
				t.Fatalf("in a healthy cluster the data is %v old", age)
			}
			time.Sleep(replication.StalenessInterval / 7) // virtual
		}

		disk := disks.Log(f.Store.Name())
		disk.Gate.Lock()
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		granted := time.Now()
		for range 60 {
			time.Sleep(replication.StalenessInterval) // virtual
			heartbeat(f.Raft())
			if held, age := stale(f); held || age < time.Since(granted) {
				t.Fatalf("%v after the grant: held %v, %v old", time.Since(granted), held, age)
			}
		}
		disk.Gate.Unlock()
		time.Sleep(5 * time.Second) // virtual
		if held, age := stale(f); !held || age > 2*replication.StalenessInterval {
			t.Errorf("the disk works again: held %v, %v old", held, age)
		}

		// Without a leader the age grows, also of a former leader's data.
		c.Isolate(c.Addrs[name], true)
		time.Sleep(5 * time.Second) // virtual
		if _, age := stale(leader); age < 4*time.Second {
			t.Errorf("cut off for 5 s: %v old", age)
		}
		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second) // virtual
		if _, age := stale(leader); age > 2*replication.StalenessInterval {
			t.Errorf("back in the cluster: %v old", age)
		}
	})
}

// heartbeat does what a heartbeat does that comes through while the log is held up. The network in memory has no such thing.
func heartbeat(r *raft.Raft) {
	lock := (*sync.RWMutex)(RaftField(r, "lastContactLock"))
	lock.Lock()
	defer lock.Unlock()
	*(*time.Time)(RaftField(r, "lastContact")) = time.Now()
}
