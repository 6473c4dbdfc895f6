package replication_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// stale reports whether n's local table shows the lock "db" as held, and the age of that table.
func stale(n *Node) (held bool, age time.Duration) {
	n.ReadStale(func(t *locktable.Table, _ uint64, a time.Duration) {
		_, held = t.Lock("db", 1)
		age = a
	})
	return held, age
}

// A follower whose disk is blocked still gets heartbeats, but must report the true age of its data.
func TestAgeOfStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		name, leader := c.Leader()
		f := c.Followers()[0]
		time.Sleep(time.Second)
		for range 100 {
			if _, age := stale(f); age > 2*replication.StalenessInterval {
				t.Fatalf("in a healthy cluster the data is %v old", age)
			}
			time.Sleep(replication.StalenessInterval / 7)
		}

		disk := disks.Log(f.Store.Name())
		disk.Gate.Lock()
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		granted := time.Now()
		for range 60 {
			time.Sleep(replication.StalenessInterval)
			heartbeat(f.Raft())
			if held, age := stale(f); held || age < time.Since(granted) {
				t.Fatalf("%v after the grant: held %v, %v old", time.Since(granted), held, age)
			}
		}
		disk.Gate.Unlock()
		time.Sleep(5 * time.Second)
		if held, age := stale(f); !held || age > 2*replication.StalenessInterval {
			t.Errorf("the disk works again: held %v, %v old", held, age)
		}

		// Without a leader the age grows, even on the former leader.
		c.Isolate(c.Addrs[name], true)
		time.Sleep(5 * time.Second)
		if _, age := stale(leader); age < 4*time.Second {
			t.Errorf("partitioned for 5 s: %v old", age)
		}
		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second)
		if _, age := stale(leader); age > 2*replication.StalenessInterval {
			t.Errorf("back in the cluster: %v old", age)
		}
	})
}

// A leader hands over while it waits for its own disk, so its loop cannot notice.
func TestAgeOnLeaderThatWasDeposedDuringStalledWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		c.AwaitLevel(command.Version)
		name, old := c.Leader()
		disks.Log(name).Gate.Lock()
		defer disks.Log(name).Gate.Unlock()
		go func() { _, _ = old.Propose(t.Context(), TryLockCmd("other")) }()
		time.Sleep(100 * time.Millisecond)
		next := c.Followers()[0]
		next.Engine.StartElection(next.Raft().CurrentTerm())
		MustAcquire(t, next, AcquireCmd("db", "a", 0), locktable.Granted)
		time.Sleep(time.Second)
		if held, age := stale(old); held || age < time.Second || old.Leads() {
			t.Errorf("a second after a grant: held %v, %v old, leads %v", held, age, old.Leads())
		}
	})
}

// Heartbeats keep a leader leading, but do not show that it is the only one. Neither it nor the
// follower that is left with it may call its table current.
func TestAgeGrowsUnlessQuorumConfirmsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil, nil, nil, nil, nil)
		name, leader := c.Leader()
		loyal := c.Followers()[0]
		time.Sleep(time.Second)
		for _, n := range []*Node{leader, loyal} {
			if _, age := stale(n); age > 2*replication.StalenessInterval {
				t.Errorf("%s: in a healthy cluster the data is %v old", n.Store.Name(), age)
			}
		}
		c.Intercept(func(resp *command.PeerResponse) error {
			if g := resp.GetHello(); g != nil && g.GetName() != name && g.GetName() != loyal.Store.Name() {
				g.Term++
			}
			return nil
		})
		time.Sleep(time.Second)
		for _, n := range []*Node{leader, loyal} {
			if _, age := stale(n); age < time.Second {
				t.Errorf("%s: a second after a quorum has left its term, the data is %v old", n.Store.Name(), age)
			}
		}
	})
}

// heartbeat imitates a heartbeat that bypasses the blocked log. The in-memory transport has no such
// fast path.
func heartbeat(r *raft.Raft) {
	lock := (*sync.RWMutex)(RaftField(r, "lastContactLock"))
	lock.Lock()
	defer lock.Unlock()
	*(*time.Time)(RaftField(r, "lastContact")) = time.Now()
}

// A node that has been deposed, or has not applied the earlier terms yet, does not know what is
// committed. Its followers still have its address.
func TestAgeGrowsUnlessLeaderActsAsOne(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.Intercept(func(resp *command.PeerResponse) error {
			if status := resp.GetHello(); status != nil {
				status.LastContact = int64(time.Millisecond)
			}
			return nil
		})
		time.Sleep(500 * time.Millisecond)
		if _, age := stale(c.follower); age < 500*time.Millisecond {
			t.Errorf("500 ms after its leader has stopped leading, the data is %v old", age)
		}
	})
}

// With an unknown age, the node would reject the first stale reads that have an access token.
func TestAgeIsKnownOnceNodeIsOpen(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		joined, err := c.Start("n4", nil, &node.Cluster{Join: c.leader.Addr()})
		if err != nil {
			t.Fatal(err)
		}
		if _, age := stale(joined); age > replication.StalenessInterval {
			t.Errorf("the data is %v old", age)
		}
	})
}
