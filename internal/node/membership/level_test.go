package membership_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Imaginary releases: version 2 adds metadata, and version 3 adds lock delays.
var (
	addedIn = map[protoreflect.FullName]uint32{
		"doubledutch.command.Acquire.metadata":   2,
		"doubledutch.command.Acquire.lock_delay": 3,
	}
	version1 = &node.Simulation{Schema: command.NewSchema(1, addedIn)}
	version2 = &node.Simulation{Schema: command.NewSchema(2, addedIn)}
	version3 = &node.Simulation{Schema: command.NewSchema(3, addedIn)}
)

func newCommand(key string) *command.Command {
	a := AcquireCmd("lock-"+key, key, 0)
	a.Metadata = "needs version 2"
	return command.FromAcquire(a)
}

// mustBeTooNew checks that c is rejected for needing a higher cluster version, and returns the
// explanation.
func mustBeTooNew(t *testing.T, n *Node, c *command.Command) string {
	t.Helper()
	o, err := n.Propose(t.Context(), c)
	var e *node.NotYetError
	if !errors.As(err, &e) || !errors.Is(err, node.ErrNotYetSupported) {
		t.Fatalf("got code %d, error %v", o.Code, err)
	}
	return e.Error()
}

func mustGrant(t *testing.T, n *Node, c *command.Command) {
	t.Helper()
	if o, err := n.Propose(t.Context(), c); err != nil || o.Code != locktable.Granted {
		t.Fatalf("got code %d, error %v", o.Code, err)
	}
}

// replaceNode stops a node and joins a new one of the given version, which is how an in-memory node
// is upgraded.
func replaceNode(t *testing.T, m *Cluster, name string, v *node.Simulation) {
	t.Helper()
	if err := m.Nodes[name].Close(); err != nil {
		t.Fatal(err)
	}
	delete(m.Nodes, name)
	via, leader := m.Leader()
	if err := leader.Remove(name); err != nil {
		t.Fatal(err)
	}
	n, err := m.Start(name, v, &node.Cluster{Join: m.Addrs[via]})
	if err != nil {
		t.Fatal(err)
	}
	m.Nodes[name] = n
}

func TestNewClusterStartsAtCommonVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version3, version2, version3)
		m.AwaitLevel(2)
		for name, n := range m.Nodes {
			mustGrant(t, n, newCommand(name))
			newest := AcquireCmd("x", "x", 0)
			newest.LockDelay = int64(time.Second)
			if why := mustBeTooNew(t, n, command.FromAcquire(newest)); name != "n2" && why != "node n2 runs an older version" {
				t.Errorf("%s explains: %s", name, why)
			}
		}
	})
}

// New commands are rejected through every node, without harm, until the last node is upgraded.
func TestRollingUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version1, version1)
		for _, name := range []string{"n1", "n2", "n3"} {
			for who, n := range m.Nodes {
				why := mustBeTooNew(t, n, newCommand("early"))
				if who < name && !strings.Contains(why, "n3 runs an older version") {
					t.Errorf("%s explains: %s", who, why)
				}
				MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
			}
			replaceNode(t, m, name, version2)
			// until it is promoted and all nodes have checked the versions
			time.Sleep(5 * time.Second)
		}
		m.AwaitLevel(2)
		for name, n := range m.Nodes {
			mustGrant(t, n, newCommand(name))
			MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted) // the lease has survived
		}
		for name, n := range m.Nodes {
			if len(n.Removed) > 0 {
				t.Errorf("%s shut down: %v", name, <-n.Removed)
			}
		}
	})
}

// An unreachable member could be of any version.
func TestUnreachableMemberHoldsBackClusterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version2, version2)
		m.Isolate("addr1", true)
		n1 := m.Nodes["n1"]
		delete(m.Nodes, "n1")
		_, leader := m.Leader()
		time.Sleep(10 * time.Second)
		if why := mustBeTooNew(t, leader, newCommand("a")); why != "node n1 is unreachable, so its version is unknown" {
			t.Errorf("got explanation: %s", why)
		}
		if err := leader.Remove("n1"); err != nil {
			t.Fatal(err)
		}
		m.AwaitLevel(2)
		mustGrant(t, leader, newCommand("a"))
		_ = n1.Close()
	})
}

func TestOlderNodeCannotJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version2, version2, version2)
		m.AwaitLevel(2)
		_, err := m.Start("n4", version1, &node.Cluster{Join: "addr1"})
		if err == nil || !strings.Contains(err.Error(), "version is 2, but node n4 supports only up to 1; upgrade") {
			t.Errorf("got error %v", err)
		}
		if n4, err := m.Start("n5", version3, &node.Cluster{Join: "addr1"}); err != nil {
			t.Error(err)
		} else {
			m.Nodes["n5"] = n4
			mustGrant(t, n4, newCommand("e"))
		}
	})
}

// The cluster version must not be raised in a later term than the one in which the members were
// asked. Another leader may have added an older node in between.
func TestClusterVersionIsNotRaisedOnStaleInformation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version2, version2)
		_, leader := m.Leader()
		_, term, _ := leader.Cluster.LeaderTime()
		if err := leader.Replicator.RaiseLevel(t.Context(), 2, term-1); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("in another term: %v", err)
		}
		if err := m.Followers()[0].Replicator.RaiseLevel(t.Context(), 2, term); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("through a follower: %v", err)
		}
		// Nor if the members have changed since they were asked.
		asked := leader.Members(t.Context())
		another := append([]node.MemberStatus(nil), asked...)
		another[0].Instance = strings.Repeat("0c", 16)
		for _, stale := range [][]node.MemberStatus{asked[:2], another} {
			if err := leader.Membership.CommitLevel(t.Context(), stale, 2, term); err != nil {
				t.Error(err)
			}
		}
		for name, n := range m.Nodes {
			if got := n.Status().Level; got != 1 {
				t.Errorf("%s has cluster version %d", name, got)
			}
		}
		// Nor through Propose.
		if _, err := leader.Propose(t.Context(), command.FromRaise(&command.Raise{Version: 2})); !errors.Is(err, node.ErrNotYetSupported) {
			t.Errorf("got error %v", err)
		}
	})
}

// A downgraded node stops at a newer log entry or snapshot, and says what to do.
func TestDowngradedNodeStops(t *testing.T) {
	for _, c := range []struct {
		name     string
		snapshot bool
	}{{"log", false}, {"snapshot", true}} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			n, err := TryOpen(t.Context(), node.Config{Dir: dir, Simulation: version2})
			if err != nil {
				t.Fatal(err)
			}
			mustGrant(t, n, newCommand("a"))
			if c.snapshot {
				if err := n.Replicator.Snapshot(); err != nil {
					t.Fatal(err)
				}
			}
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			fatal := make(chan error, 100)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			go func() {
				old, err := TryOpen(ctx, node.Config{Dir: dir, Simulation: version1, Fatal: func(err error) { fatal <- err; cancel() }})
				if err == nil {
					t.Error("an older server serves")
					_ = old.Close()
				}
				close(fatal)
			}()
			first := ReceiveWithin(t, 2*time.Minute, fatal)
			if !errors.Is(first, command.ErrNotUnderstood) || !strings.Contains(first.Error(), "run a newer server on this data") {
				t.Errorf("got error %v", first)
			}
			for range fatal {
				continue
			}
			again, err := TryOpen(t.Context(), node.Config{Dir: dir, Simulation: version2})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = again.Close() }()
			mustGrant(t, again, newCommand("a"))
		})
	}
}

func TestSingleServerRaisesClusterVersionAtStartup(t *testing.T) {
	dir := t.TempDir()
	for _, v := range []*node.Simulation{version1, version2, version3} {
		n, err := TryOpen(t.Context(), node.Config{Dir: dir, Simulation: v})
		if err != nil {
			t.Fatal(err)
		}
		if got := n.Status().Level; got != v.Schema.Version() {
			t.Errorf("got level %d, want %d", got, v.Schema.Version())
		}
		if v == version1 {
			mustBeTooNew(t, n, newCommand("a"))
		} else {
			mustGrant(t, n, newCommand("a"))
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A starting node has caught up, and is about to replicate its server limits when it loses its
// leader.
func TestStartingNodeWaitsForLostLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		via, leader := c.Leader()
		const addr = "addr-of-n4"
		var lost atomic.Bool
		c.Intercept(func(resp *command.PeerResponse) error {
			if resp.GetForwarded() == nil {
				return nil
			}
			c.Intercept(nil)
			lost.Store(true)
			c.Isolate(addr, true)
			time.AfterFunc(15*time.Second, func() { c.Isolate(addr, false) })
			return errors.New("connection reset")
		})
		var settings *command.Settings
		leader.FSM.View(func(t *locktable.Table) { settings = proto.CloneOf(t.Settings()) })
		settings.MaxLocks++
		OpenConfig(t, node.Config{Settings: settings, Cluster: &node.Cluster{Name: "n4", Join: c.Addrs[via], Listen: c.Listen(addr)}})
		if !lost.Load() {
			t.Error("the node did not lose its leader")
		}
	})
}

func TestStartIsCancelledWhileItWaitsForLostLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.Intercept(func(resp *command.PeerResponse) error {
			if resp.GetForwarded() == nil {
				return nil
			}
			cancel()
			c.Intercept(nil)
			c.Isolate("addr2", true)
			time.AfterFunc(15*time.Second, func() { c.Isolate("addr2", false) })
			return errors.New("connection reset")
		})

		settings := locktable.DefaultSettings()
		settings.MaxLocks++
		n, err := TryOpen(ctx, node.Config{Settings: settings, Cluster: &node.Cluster{Name: "n2", Join: "addr1", Listen: c.Listen("addr2")}})
		if err == nil {
			_ = n.Close()
		}
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got error %v, want a cancellation", err)
		}
	})
}

// Otherwise a replay of the log would depend on the defaults of the release that replays it. The log
// starts at cluster version 1, which has no limit on tasks.
func TestNewLogStartsWithTheServerLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := locktable.DefaultSettings()
		settings.MaxTasks = 5
		n := OpenConfig(t, node.Config{Dir: "data", Simulation: DirsInMemory(), Settings: settings})

		var stored raft.Log
		for index := uint64(1); stored.Index == 0 || stored.Type != raft.LogCommand; index++ {
			if err := n.Store.Log().GetLog(index, &stored); err != nil {
				t.Fatal(err)
			}
		}
		first, err := command.Current.Decode(stored.Data)
		if cmds := first.GetCommands(); err != nil || len(cmds) != 1 || cmds[0].GetConfigure() == nil {
			t.Errorf("the log starts with %v (error %v)", first, err)
		}
	})
}

// An acquire that may wait takes another path to the log. An older member would exit at its entry.
func TestWaitingAcquireIsCheckedAgainstTheClusterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := OpenConfig(t, node.Config{Simulation: version1})
		acquire := newCommand("a").GetAcquire()
		acquire.Wait = int64(time.Minute)

		if outcome, err := n.Acquire(t.Context(), acquire, node.Policy{}); !errors.Is(err, node.ErrNotYetSupported) {
			t.Errorf("got code %d, error %v", outcome.Code, err)
		}
	})
}

func TestNodeWithInvalidLimitsFailsToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := locktable.DefaultSettings()
		settings.WaiterGrace = -1
		n, err := TryOpen(t.Context(), node.Config{Settings: settings})
		if err == nil {
			_ = n.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "set the server limits") {
			t.Errorf("got error %v", err)
		}
	})
}
