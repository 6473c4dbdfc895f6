package raftutil_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// Nobody else could win, so that it makes no sense to give up an election for a slow disk and to begin another one.
func TestSlowDiskNeedsOneElection(t *testing.T) {
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			n := OpenConfig(t, node.Config{Simulation: (&Disks{VoteLatency: 100 * time.Millisecond}).Simulation()})
			MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
			if term := n.Raft().CurrentTerm(); term > raftutil.BootstrapTerm+1 {
				t.Errorf("the node leads in term %d", term)
			}
		})
	}
}

// A candidate that still has a leader, which is gone, does not keep the others from electing one.
func TestCandidateForgetsItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		f := c.Followers()
		c.Isolate(f[0].Addr(), true)
		time.Sleep(10 * time.Second) // virtual
		if f[0].Raft().State() != raft.Candidate {
			t.Fatalf("who hears nobody is %v", f[0].Raft().State())
		}
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted) // which the candidate does not have
		c.Isolate(c.Addrs[name], true)
		setLeader(f[0].Raft(), raft.ServerAddress(c.Addrs[name]))
		c.Isolate(f[0].Addr(), false)
		time.Sleep(10 * time.Second) // virtual
		MustAcquire(t, f[0], AcquireCmd("db", "b", 0), locktable.Held)
	})
}

// setLeader does what a heartbeat does that is answered too late.
func setLeader(r *raft.Raft, leader raft.ServerAddress) {
	lock := (*sync.RWMutex)(RaftField(r, "leaderLock"))
	lock.Lock()
	defer lock.Unlock()
	*(*raft.ServerAddress)(RaftField(r, "leaderAddr")) = leader
}

// A node that misses a leader may learn late that another one was elected. It does not end that one's time.
func TestLateHeirDoesNotStand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		term := leader.Raft().CurrentTerm()
		if c.Followers()[0].Engine.StartElection(term - 1) {
			t.Error("it stands")
		}
		time.Sleep(time.Second) // virtual
		if now, _ := c.Leader(); now != name || leader.Raft().CurrentTerm() != term {
			t.Errorf("%s leads in term %d after %s in %d", now, leader.Raft().CurrentTerm(), name, term)
		}
	})
}

// A leader makes a node a voter, which another one does not learn of, and is lost. The other two are a majority.
func TestVoteForWhoBecameAVoterUnheard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		first, leader := c.Leader()
		var names []string
		for name := range c.Nodes {
			if name != first {
				names = append(names, name)
			}
		}
		unheard, late := names[0], names[1]
		var s raft.Server
		for _, o := range leader.Engine.Servers() {
			if raftutil.NodeName(o.ID) == unheard {
				s = o
			}
		}
		if err := leader.Raft().DemoteVoter(s.ID, 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		for m, ok := c.Nodes[late].Cluster.Member(unheard); !ok || m.Suffrage == raft.Voter; m, ok = c.Nodes[late].Cluster.Member(unheard) {
			time.Sleep(10 * time.Millisecond)
		}
		c.Isolate(c.Addrs[late], true)
		if err := leader.Raft().AddVoter(s.ID, s.Address, 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond) // the new voter learns that it is committed
		c.Isolate(c.Addrs[first], true)
		c.Isolate(c.Addrs[late], false)
		time.Sleep(10 * time.Second) // virtual
		if m, _ := c.Nodes[late].Cluster.Member(unheard); m.Suffrage != raft.Voter {
			t.Error("the late node has not learned of the new voter")
		}
		MustAcquire(t, c.Nodes[unheard], AcquireCmd("db", "a", 0), locktable.Granted)
	})
}
