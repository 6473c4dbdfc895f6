package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestClusterStats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		f := c.Followers()
		before := leader.ClusterStats().ForwardsReceived
		MustAcquire(t, f[0], AcquireCmd("db", "a", 0), locktable.Granted)
		if got := leader.ClusterStats(); !got.Leads || !got.HasLeader || got.LeaderContact != 0 || got.ForwardsReceived != before+1 {
			t.Errorf("the leader: %+v", got)
		}
		for _, n := range c.Nodes {
			if got := n.ClusterStats(); !got.HasLeader || got.Term == 0 || got.Voters != 3 || got.NonVoters != 0 || got.LastIndex < got.CommitIndex || got.CommitIndex == 0 {
				t.Errorf("%s: %+v", n.Store.Name(), got)
			}
		}
		if got := f[0].ClusterStats(); got.Leads || got.ForwardsSent == 0 || got.LeaderContact > time.Second {
			t.Errorf("a follower: %+v", got)
		}
		changes := f[0].ClusterStats().LeaderChanges + f[1].ClusterStats().LeaderChanges
		candidacies := f[0].ClusterStats().Candidacies + f[1].ClusterStats().Candidacies
		c.Isolate(c.Addrs[name], true)
		delete(c.Nodes, name)
		c.Leader()
		time.Sleep(time.Second)
		if got := f[0].ClusterStats().LeaderChanges + f[1].ClusterStats().LeaderChanges; got != changes+2 {
			t.Errorf("both others learn of the new leader: %d changes, before %d", got, changes)
		}
		if got := f[0].ClusterStats().Candidacies + f[1].ClusterStats().Candidacies; got <= candidacies {
			t.Errorf("no new candidacy: %d, before %d", got, candidacies)
		}
		c.Nodes[name] = leader
	})
}

func TestClusterStatsOfSingleServer(t *testing.T) {
	n := Open(t, "")
	if got := n.ClusterStats(); !got.Leads || !got.HasLeader || got.Voters != 1 || got.LeaderContact != 0 || got.Channel.Open != 0 {
		t.Errorf("got %+v", got)
	}
}
