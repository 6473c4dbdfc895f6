package membership_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/membership"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A node that is removed just when it is about to be made a voter stays removed.
func TestPromotionDoesNotBringBackTheRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		gone := raft.Server{ID: "n4.0123abcd", Address: "addr-of-n4", Suffrage: raft.Nonvoter}
		if err := leader.Raft().AddNonvoter(gone.ID, gone.Address, 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		if err := leader.Remove("n4"); err != nil {
			t.Fatal(err)
		}
		if err := leader.Membership.UpdateVoter(gone); !errors.Is(err, membership.ErrMemberChanged) {
			t.Errorf("error %v", err)
		}
		if _, ok := leader.Cluster.Member("n4"); ok {
			t.Error("it is a member again")
		}
	})
}

// Who removes a dead leader does not have to wait for the election first.
func TestRemoveBearsAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		dead, _ := c.Leader()
		c.Isolate(c.Addrs[dead], true)
		for name, n := range c.Nodes {
			if name == dead {
				continue
			}
			if err := n.Remove(dead); err != nil {
				t.Errorf("through %s: %v", name, err)
			}
			break
		}
	})
}

// Who removes a live node while another one is down, or lets a dead one vote, would stop the cluster until that one comes back.
func TestChangeKeepsAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		f := c.Followers()
		dead, live := f[0].Store.Name(), f[1].Store.Name()
		if err := leader.Raft().AddNonvoter("n4.0123abcd", "addr-of-n4", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		c.Kill(c.Addrs[dead])
		AssertRefused(t, f[1].Remove(live), "do not respond: "+dead+";")
		AssertRefused(t, f[1].Remove(name), "do not respond: "+dead+";")
		AssertRefused(t, f[1].Promote("n4"), "do not respond: "+dead+", n4;")
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		for _, gone := range []string{"n4", dead, name} { // the last one is the leader
			if err := f[1].Remove(gone); err != nil {
				t.Errorf("remove %s: %v", gone, err)
			}
		}
		MustAcquire(t, f[1], AcquireCmd("db", "b", 0), locktable.Held)
	})
}

// A refusal comes at once, with or without a leader's delay.
func TestRefusedChangeIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		for _, n := range c.Nodes {
			start := time.Now()
			refused := (*node.RefusedError)(nil)
			if err := n.Remove("n9"); !errors.As(err, &refused) {
				t.Errorf("error %v", err)
			}
			if took := time.Since(start); took >= cluster.LeaderWait {
				t.Errorf("a refusal after %v; leads: %v", took, n == leader)
			}
		}
	})
}

// A leader that is removing itself is no part of the majority that decides. With one node too few beside it, it neither confirms that it leads
// nor commits its removal.
func TestLeaderThatRemovesItselfDoesNotCountItself(t *testing.T) {
	slowDispatch(t)
	for _, members := range []int{2, 3, 4} {
		synctest.Test(t, func(t *testing.T) {
			c := OpenTrio(t)
			name, leader := c.Leader()
			resize(t, c, leader, members)
			MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
			others := members - 1
			reached := others / 2 // a majority with the leader, none without it
			for other, n := range c.Nodes {
				if other == name {
					continue
				}
				if reached--; reached < 0 {
					c.Isolate(n.Addr(), true)
				}
			}
			removed := make(chan error, 1)
			go func() { removed <- leader.Raft().RemoveServer(leader.Cluster.ID(), 0, time.Second).Error() }()
			time.Sleep(10 * time.Millisecond) // virtual, until the followers that are reached have answered
			if n := len(leader.Engine.Servers()); n != others {
				t.Fatalf("%d members are left of %d", n, members)
			}
			if _, err := leader.Replicator.LeaderReadIndex(); !errors.Is(err, node.ErrUnavailable) {
				t.Errorf("of %d members: a leader without a majority has confirmed that it leads: %v", members, err)
			}
			if err := <-removed; err == nil {
				t.Errorf("of %d members: a leader without a majority has committed its removal", members)
			}
			for _, n := range c.Nodes {
				c.Isolate(n.Addr(), false)
			}
		})
	}
}

// With the others it confirms while it is being removed, and goes when that is committed.
func TestLeaderThatRemovesItselfConfirmsWithTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		if err := leader.Remove(name); err != nil {
			t.Fatal(err)
		}
		delete(c.Nodes, name)
		defer func() { _ = leader.Close() }()
		_, next := c.Leader()
		MustAcquire(t, next, AcquireCmd("db", "b", 0), locktable.Held)
	})
}

// slowDispatch has raft's main loop stop, after it has handed an entry to the followers, for as long as they need to answer. Its metrics are the
// only thing of ours that it calls there.
func slowDispatch(t *testing.T) {
	t.Helper()
	use := func(s metrics.MetricSink) {
		if _, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, s); err != nil {
			t.Fatal(err)
		}
	}
	use(&slowSink{})
	t.Cleanup(func() { use(&metrics.BlackholeSink{}) })
}

type slowSink struct{ metrics.BlackholeSink }

func (*slowSink) AddSampleWithLabels(key []string, _ float32, _ []metrics.Label) {
	if slices.Contains(key, "dispatchLog") {
		time.Sleep(5 * time.Millisecond) // virtual
	}
}

// resize removes followers, or adds members, until there are so many.
func resize(t *testing.T, c *Cluster, leader *Node, members int) {
	t.Helper()
	for name, n := range c.Nodes {
		if n != leader && len(leader.Engine.Servers()) > members {
			if err := leader.Remove(name); err != nil {
				t.Fatal(err)
			}
			delete(c.Nodes, name)
			t.Cleanup(func() { _ = n.Close() })
		}
	}
	for len(leader.Engine.Servers()) < members {
		n, err := c.Start("n4", nil, &node.Cluster{Join: leader.Addr()})
		if err != nil {
			t.Fatal(err)
		}
		c.Nodes["n4"] = n
		for s, _ := leader.Cluster.Member("n4"); s.Suffrage != 0; s, _ = leader.Cluster.Member("n4") {
			time.Sleep(100 * time.Millisecond) // virtual, until it votes
		}
	}
}

// A leader whose removal comes to nothing, since nobody has heard of it, does not go.
func TestRemovalThatComesToNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		time.Sleep(2 * membership.MonitorInterval) // virtual, until it has seen that it is a member
		c.Isolate(c.Addrs[name], true)
		if err := leader.Remove(name); err == nil {
			t.Error("a leader without a majority was removed")
		}
		time.Sleep(5 * time.Second) // virtual
		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second) // virtual
		if len(leader.Removed) > 0 {
			t.Errorf("the leader shut down: %v", <-leader.Removed)
		}
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
	})
}
