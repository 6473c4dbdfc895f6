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

func TestFailoverFromPausedLeader(t *testing.T) {
	loseLeader(t, node.LAN.Election*9/4, func(c *Cluster, addr string) { c.Pause(addr, true) })
}

// Closed connections trigger an election without waiting for a timer.
func TestFailoverFromKilledLeader(t *testing.T) {
	loseLeader(t, node.LAN.Election/4, (*Cluster).Kill)
}

// loseLeader makes ten leaders fail in turn, and checks that the followers serve writes and reads
// again within bound.
func loseLeader(t *testing.T, bound time.Duration, lose func(c *Cluster, addr string)) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		for i := range 10 {
			name, _ := c.Leader()
			f := c.Followers()
			lock := fmt.Sprint("lock ", i)
			MustAcquire(t, f[0], AcquireCmd(lock, fmt.Sprint("a", i), 0), locktable.Granted)
			// until both followers have it; a node without the first configuration does not vote
			time.Sleep(time.Second)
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
			time.Sleep(time.Duration(5000+37*i) * time.Millisecond)
		}
	})
}

// In a cluster of five, a quorum can suspect the leader before the best candidate does.
func TestCandidateWaitsForOtherVotersToSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil, nil, nil, nil, nil)
		_, leader := c.Leader()
		time.Sleep(time.Second) // until all logs are equal
		f := c.Followers()
		slices.SortFunc(f, func(a, b *Node) int { return strings.Compare(a.Store.Name(), b.Store.Name()) })
		for _, n := range f[1:] {
			n.Membership.Suspect(leader.Cluster.ID(), leader.Raft().CurrentTerm())
		}
		if f[1].Membership.IsBestCandidate() {
			t.Error("the second node is the best candidate before the first suspects the leader")
		}
		f[0].Membership.Suspect(leader.Cluster.ID(), leader.Raft().CurrentTerm())
		if !f[0].Membership.IsBestCandidate() || f[1].Membership.IsBestCandidate() {
			t.Error("the first node is not the only best candidate")
		}
	})
}
