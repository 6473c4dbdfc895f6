package membership_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestLeaderStandsStill(t *testing.T) {
	loseLeader(t, node.LAN.Election*9/4, func(c *Cluster, addr string) { c.Pause(addr, true) })
}

// When its process ends, nobody has to wait for a timer.
func TestLeaderIsKilled(t *testing.T) {
	loseLeader(t, node.LAN.Election/4, (*Cluster).Kill)
}

// loseLeader loses leaders again and again, and expects that the others grant and read in time.
func loseLeader(t *testing.T, bound time.Duration, lose func(c *Cluster, addr string)) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		for i := range 10 {
			name, _ := c.Leader()
			f := c.Followers()
			lock := fmt.Sprint("lock ", i)
			MustAcquire(t, f[0], AcquireCmd(lock, fmt.Sprint("a", i), 0), locktable.Granted)
			time.Sleep(time.Second) // virtual, until both followers have it: a node that lacks what a new cluster began with does not vote
			lose(c, c.Addrs[name])
			for k, n := range f {
				begin := time.Now()
				MustAcquire(t, n, AcquireCmd(lock, fmt.Sprint("b", i, "x", k), 0), locktable.Held)
				if err := n.Read(t.Context(), func(*locktable.Table, locktable.Time) {}); err != nil {
					t.Error(err)
				}
				if took := time.Since(begin); took > bound {
					t.Errorf("after %d leaders, follower %d waits for %v", i, k, took)
				}
			}
			c.Pause(c.Addrs[name], false)
			time.Sleep(time.Duration(5000+37*i) * time.Millisecond) // virtual
		}
	})
}

// Of five nodes, three may miss the leader before the one that should follow it does.
func TestHeirWaitsForTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil, nil, nil, nil, nil)
		_, leader := c.Leader()
		time.Sleep(time.Second) // virtual, until all have the same log
		f := c.Followers()
		slices.SortFunc(f, func(a, b *Node) int { return strings.Compare(a.Store.Name(), b.Store.Name()) })
		for _, n := range f[1:] {
			n.Membership.Suspect(leader.Cluster.ID(), leader.Raft().CurrentTerm())
		}
		if f[1].Membership.IsBestCandidate() {
			t.Error("the second stands before the first has noticed")
		}
		f[0].Membership.Suspect(leader.Cluster.ID(), leader.Raft().CurrentTerm())
		if !f[0].Membership.IsBestCandidate() || f[1].Membership.IsBestCandidate() {
			t.Error("the first does not stand alone")
		}
	})
}
