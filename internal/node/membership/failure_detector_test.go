package membership_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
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

// A connection can close while the leader is well, for example in a proxy that restarts.
func TestClosedConnectionsAloneCauseNoElection(t *testing.T) {
	for name, respond := range map[string]func() error{
		"the leader responds":          func() error { return nil },
		"the next connection is reset": func() error { return errors.New("connection reset") },
		"the next dial times out": func() error {
			time.Sleep(node.LAN.Election / 2)
			return node.ErrNotDelivered
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := OpenTrio(t)
				leaderName, leader := c.Leader()
				term := leader.Engine.Term()
				c.Intercept(func(resp *command.PeerResponse) error {
					if resp.GetHello().GetName() == leaderName {
						return respond()
					}
					return nil
				})

				for _, n := range c.Followers() {
					n.Hooks.Ended(leader.Cluster.Self())
				}
				time.Sleep(time.Second)
				requireTerm(t, leader, term)
			})
		})
	}
}

// The other follower's suspicion is no quorum, unless this follower shares it.
func TestFollowerThatHearsItsLeaderStartsNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		term, followers := leader.Engine.Term(), c.Followers()
		slices.SortFunc(followers, func(a, b *Node) int { return strings.Compare(a.Store.Name(), b.Store.Name()) })
		followers[1].Membership.Suspect(leader.Cluster.ID(), term)

		time.Sleep(2 * time.Second)
		requireTerm(t, leader, term)
	})
}

// The non-voter's name sorts first, so it outranks every voter.
func TestNonVoterStartsNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		c.Intercept(func(resp *command.PeerResponse) error {
			if status := resp.GetHello(); status.GetName() == "n0" {
				status.AppliedIndex = 0 // so that it is not promoted
			}
			return nil
		})
		nonVoter, err := c.Start("n0", nil, &node.Cluster{Join: leader.Addr()})
		if err != nil {
			t.Fatal(err)
		}

		// The voters suspect the leader, but only the non-voter is woken to act on that.
		c.Isolate(leader.Addr(), true)
		for _, n := range c.Nodes {
			n.Membership.Suspect("", n.Engine.Term())
		}
		nonVoter.Hooks.Ended(leader.Cluster.Self())
		time.Sleep(time.Second)
		if got := nonVoter.ClusterStats(); got.NonVoters != 1 || got.Candidacies != 0 {
			t.Errorf("got %d non-voters and %d candidacies, want 1 and 0", got.NonVoters, got.Candidacies)
		}
	})
}
