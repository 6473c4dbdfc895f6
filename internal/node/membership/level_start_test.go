package membership_test

import (
	"bytes"
	"errors"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// upgrade is a durable cluster of three nodes, in which the lock "db" is held.
type upgrade struct {
	*Cluster
	t        *testing.T
	old, new map[string]*node.Simulation // the two releases, on each node's disk
}

// withUpgrade runs a test with a cluster of a release that has the given cluster version.
func withUpgrade(t *testing.T, version uint32, test func(t *testing.T, u *upgrade)) {
	synctest.Test(t, func(t *testing.T) {
		u := &upgrade{t: t, old: map[string]*node.Simulation{}, new: map[string]*node.Simulation{}}
		for _, name := range []string{"n1", "n2", "n3"} {
			u.new[name] = DirsInMemory()
			u.old[name] = AtVersion(version)
			u.old[name].Open = u.new[name].Open
		}
		u.Cluster = OpenCluster(t, u.old["n1"], u.old["n2"], u.old["n3"])
		u.AwaitLevel(version)

		held := AcquireCmd("db", "holder", 0)
		held.Ttl = int64(time.Hour)
		MustPropose(t, u.Nodes["n1"], command.FromAcquire(held), locktable.Granted)
		test(t, u)
	})
}

func (u *upgrade) stop(names ...string) {
	u.t.Helper()
	for _, name := range names {
		if err := u.Nodes[name].Close(); err != nil {
			u.t.Fatal(err)
		}
		delete(u.Nodes, name)
	}
}

// start opens nodes at the same time, and returns their errors.
func (u *upgrade) start(release map[string]*node.Simulation, names ...string) error {
	nodes := make([]*Node, len(names))
	errs := make([]error, len(names))
	var starts sync.WaitGroup
	for i, name := range names {
		starts.Go(func() { nodes[i], errs[i] = u.Start(name, release[name], &node.Cluster{Members: u.Addrs}) })
	}
	starts.Wait()

	for i, name := range names {
		if errs[i] == nil {
			u.Nodes[name] = nodes[i]
		}
	}
	return errors.Join(errs...)
}

func (u *upgrade) mustStart(release map[string]*node.Simulation, names ...string) {
	u.t.Helper()
	if err := u.start(release, names...); err != nil {
		u.t.Fatal(err)
	}
}

// requireServes checks that all running nodes keep the cluster version, and have the lease.
func (u *upgrade) requireServes(version uint32) {
	u.t.Helper()
	requireLevelStays(u.t, u.Cluster, version)
	for _, n := range u.Nodes {
		MustAcquire(u.t, n, AcquireCmd("db", "other", 0), locktable.Held)
	}
}

func requireErrorWith(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
}

func TestQuorumRaisesOldDataToThePreviousVersionOnly(t *testing.T) {
	for _, version := range []uint32{command.FirstVersion, command.PreviousVersion - 1} {
		withUpgrade(t, version, func(t *testing.T, u *upgrade) {
			u.stop("n1", "n2", "n3")

			u.mustStart(u.new, "n1", "n2")
			for name, n := range u.Nodes {
				if got := n.Level(); got != command.PreviousVersion {
					t.Errorf("%s has opened data of version %d at version %d", name, version, got)
				}
			}
			u.requireServes(command.PreviousVersion)

			u.mustStart(u.new, "n3")
			u.requireServes(command.Version)
		})
	}
}

func TestNodeRefusesToStartBesideAnOlderRelease(t *testing.T) {
	withUpgrade(t, command.PreviousVersion-1, func(t *testing.T, u *upgrade) {
		u.stop("n1")
		requireErrorWith(t, u.start(u.new, "n1"), "node n2 runs an older release", "stop all nodes first")

		u.mustStart(u.old, "n1")
		u.requireServes(command.PreviousVersion - 1)
	})
}

func TestQuorumDoesNotRaiseTheVersionBesideAnOlderRelease(t *testing.T) {
	withUpgrade(t, command.PreviousVersion-1, func(t *testing.T, u *upgrade) {
		u.stop("n1", "n2")
		requireErrorWith(t, u.start(u.new, "n1", "n2"), "node n3 runs an older release")

		u.mustStart(u.old, "n1", "n2")
		u.requireServes(command.PreviousVersion - 1)
	})
}

// Only n1 is replaced, n3 is down, and n1 wins the election because n2 lacks an entry. Its first probes
// of n2 fail. It must not take n2 for a stopped node, and have n2 commit a version that n2 does not know.
func TestLeaderDoesNotRaiseTheVersionAloneIfAProbeFails(t *testing.T) {
	const version = command.PreviousVersion - 1
	withUpgrade(t, version, func(t *testing.T, u *upgrade) {
		if name, leader := u.Leader(); name != "n1" {
			if err := leader.Transfer("n1"); err != nil {
				t.Fatal(err)
			}
		}
		u.Isolate(u.Addrs["n2"], true)
		MustPropose(t, u.Nodes["n1"], command.FromAcquire(AcquireCmd("other", "missed", 0)), locktable.Granted)
		u.stop("n3", "n1")
		u.Isolate(u.Addrs["n2"], false)

		// Only its caller tells a probe from the status requests that n1 needs to lead and to catch up.
		const lostProbes = 3
		var probes atomic.Int32
		u.Intercept(func(resp *command.PeerResponse) error {
			isProbe := resp.GetHello().GetName() == "n2" && bytes.Contains(debug.Stack(), []byte("probeMembers"))
			if isProbe && probes.Add(1) <= lostProbes {
				return errors.New("connection reset")
			}
			return nil
		})
		requireErrorWith(t, u.start(u.new, "n1"), "node n2 runs an older release")
		if got := probes.Load(); got <= lostProbes {
			t.Fatalf("got %d probes, want more than the %d that are lost", got, lostProbes)
		}

		u.mustStart(u.old, "n1", "n3")
		u.requireServes(version)
	})
}

func TestDataThatIsHeldTooLowIsRefused(t *testing.T) {
	const held = command.PreviousVersion - 1
	withUpgrade(t, held, func(t *testing.T, u *upgrade) {
		u.stop("n1", "n2", "n3")
		u.MaxLevels = map[string]uint32{"n1": held, "n2": held, "n3": held}
		requireErrorWith(t, u.start(u.new, "n1", "n2", "n3"), "DOUBLEDUTCH_MAX_CLUSTER_VERSION")

		u.mustStart(u.old, "n1", "n2", "n3")
		u.requireServes(held)
	})
}

func TestOutdatedHoldOnNewerDataStillStarts(t *testing.T) {
	withUpgrade(t, command.PreviousVersion, func(_ *testing.T, u *upgrade) {
		u.stop("n1", "n2", "n3")
		u.MaxLevels = map[string]uint32{"n1": command.PreviousVersion - 1}

		u.mustStart(u.new, "n1", "n2", "n3")
		u.requireServes(command.PreviousVersion)
	})
}

func TestPreviousReleaseRollsForwardAndBackWhileHeld(t *testing.T) {
	const held = command.PreviousVersion
	withUpgrade(t, held, func(_ *testing.T, u *upgrade) {
		roll := func(release map[string]*node.Simulation) {
			for _, name := range []string{"n1", "n2", "n3"} {
				u.stop(name)
				u.mustStart(release, name)
			}
		}

		u.MaxLevels = map[string]uint32{"n1": held}
		roll(u.new)
		u.requireServes(held)
		roll(u.old)
		u.requireServes(held)

		u.MaxLevels = nil
		roll(u.new)
		u.requireServes(command.Version)
	})
}

// The first status requests to one member fail, so that the leader cannot learn its version at once.
func TestNewClusterOpensAtTheNewestVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := NewNetwork()
		addrs := map[string]string{"n1": "addr1", "n2": "addr2", "n3": "addr3"}
		until := time.Now().Add(20 * time.Second)
		network.Intercept(func(resp *command.PeerResponse) error {
			if status := resp.GetHello(); status.GetName() == "n3" && status.GetTerm() > 0 && time.Now().Before(until) {
				return errors.New("connection reset")
			}
			return nil
		})

		var starts sync.WaitGroup
		for name, addr := range addrs {
			starts.Go(func() {
				n := OpenConfig(t, node.Config{Cluster: &node.Cluster{Name: name, Members: addrs, Listen: network.Listen(addr)}})
				if got := n.Level(); got != command.Version {
					t.Errorf("%s has opened at the cluster version %d", name, got)
				}
			})
		}
		starts.Wait()
	})
}
