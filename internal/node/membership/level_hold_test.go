package membership_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/membership"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// openHeldCluster returns three nodes that support version 3, of which the follower n3 allows only
// maxLevel.
func openHeldCluster(t *testing.T, maxLevel uint32) *Cluster {
	cluster := OpenCluster(t, version1, version1, version1)
	cluster.MaxLevels = map[string]uint32{"n1": 0, "n2": 99, "n3": maxLevel}

	// n3 goes first, because a replaced node is briefly no member.
	for _, name := range []string{"n3", "n2", "n1"} {
		replaceNode(t, cluster, name, version3)
		time.Sleep(5 * time.Second) // until it is a voter
	}
	makeLeader(t, cluster, "n1")
	return cluster
}

func makeLeader(t *testing.T, cluster *Cluster, name string) {
	t.Helper()
	if current, leader := cluster.Leader(); current != name {
		if err := leader.Transfer(name); err != nil {
			t.Fatal(err)
		}
	}
}

// requireLevelStays gives the leader time for many attempts to raise the cluster version.
func requireLevelStays(t *testing.T, cluster *Cluster, want uint32) {
	t.Helper()
	time.Sleep(5 * time.Second)

	for name, n := range cluster.Nodes {
		if got := n.Level(); got != want {
			t.Fatalf("%s has the cluster version %d, want %d", name, got, want)
		}
	}
}

func TestClusterVersionRisesToTheLowestMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := openHeldCluster(t, 2)
		requireLevelStays(t, cluster, 2)

		makeLeader(t, cluster, "n3")
		requireLevelStays(t, cluster, 2)
	})
}

func TestMemberHoldsClusterVersionUntilItIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := openHeldCluster(t, 1)
		requireLevelStays(t, cluster, 1)
		last := cluster.Nodes["n1"].Engine.LastIndex()
		time.Sleep(time.Second)
		if now := cluster.Nodes["n1"].Engine.LastIndex(); now != last {
			t.Errorf("the idle leader has written %d entries", now-last)
		}
		for name, n := range cluster.Nodes {
			why := mustBeTooNew(t, n, newCommand("a"))
			if why != "node n3 holds the cluster version with --max-cluster-version 1" {
				t.Errorf("%s explains: %s", name, why)
			}
		}

		if err := cluster.Nodes["n3"].Close(); err != nil {
			t.Fatal(err)
		}
		delete(cluster.Nodes, "n3")
		requireLevelStays(t, cluster, 1)

		if err := cluster.Nodes["n1"].Remove("n3"); err != nil {
			t.Fatal(err)
		}
		cluster.AwaitLevel(3)
	})
}

func TestNodeWithOutdatedMaximumJoinsAndHoldsTheCurrentVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := OpenCluster(t, version3, version3, version2)
		cluster.AwaitLevel(2)

		cluster.MaxLevels = map[string]uint32{"n1": 1}
		for _, name := range []string{"n1", "n3"} {
			replaceNode(t, cluster, name, version3)
			requireLevelStays(t, cluster, 2)
		}

		if log := cluster.Logs.String(); !strings.Contains(log, "cannot be lowered") {
			t.Errorf("the log has no warning:\n%s", log)
		}
	})
}

func TestNodeThatHoldsClusterVersionDoesNotPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := openHeldCluster(t, 1)
		synctest.Wait() // no periodic work runs until time passes

		var responses atomic.Int32
		cluster.Intercept(func(*command.PeerResponse) error {
			responses.Add(1)
			return nil
		})

		for name, want := range map[string]int32{"n2": 2, "n3": 0} {
			if err := cluster.Nodes[name].Membership.RaiseLevel(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := responses.Swap(0); got != want {
				t.Errorf("%s asked %d members, want %d", name, got, want)
			}
		}
	})
}

// Only the leader can tell that no older node has been added since it asked the members.
func TestFollowerDoesNotRaiseTheClusterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := openHeldCluster(t, 2)
		requireLevelStays(t, cluster, 2)
		synctest.Wait() // the leader does not ask again until time passes

		cluster.Intercept(func(response *command.PeerResponse) error {
			if status := response.GetHello(); status != nil {
				status.MaxLevel = 0
			}
			return nil
		})
		if err := cluster.Nodes["n2"].Membership.RaiseLevel(t.Context()); err != nil {
			t.Fatal(err)
		}
		cluster.Intercept(nil)

		requireLevelStays(t, cluster, 2)
	})
}

func TestSingleServerFollowsItsMaximumAtEachStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		simulation := DirsInMemory()
		simulation.Schema = version3.Schema

		for _, start := range []struct {
			name           string
			maxLevel, want uint32
			holds          bool
		}{
			{"new server", 2, 2, true},
			{"below the current version", 1, 2, true},
			{"finished", 3, 3, false},
			{"outdated, with nothing to hold", 2, 3, false},
		} {
			n, err := TryOpen(t.Context(), node.Config{Dir: "data", Simulation: simulation, MaxLevel: start.maxLevel})
			if err != nil {
				t.Fatal(err)
			}

			if got := n.Level(); got != start.want {
				t.Errorf("%s: the cluster version is %d, want %d", start.name, got, start.want)
			}
			if got := n.Members(t.Context())[0].HoldsLevel(n.Level()); got != start.holds {
				t.Errorf("%s: HoldsLevel is %t, want %t", start.name, got, start.holds)
			}

			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// In a rolling upgrade, it is the nodes that are not upgraded yet that keep the version from rising.
func TestUpgradedNodeThatAllowsMoreDoesNotHoldTheVersion(t *testing.T) {
	for _, maxLevel := range []uint32{0, 3} {
		if member := (membership.Status{Knows: 3, MaxLevel: maxLevel}); member.HoldsLevel(2) {
			t.Errorf("a node with the maximum %d holds version 2", maxLevel)
		}
	}
}
