package membership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Made-up versions: with the second, locks got metadata; with the third, delays.
var (
	madeUp = map[protoreflect.FullName]uint32{
		"doubledutch.command.Acquire.metadata":   2,
		"doubledutch.command.Acquire.lock_delay": 3,
	}
	version1 = &node.Simulation{Schema: command.NewSchema(1, madeUp)}
	version2 = &node.Simulation{Schema: command.NewSchema(2, madeUp)}
	version3 = &node.Simulation{Schema: command.NewSchema(3, madeUp)}
)

func newCommand(key string) *command.Command {
	a := AcquireCmd("lock-"+key, key, 0)
	a.Metadata = "this is news"
	return command.FromAcquire(a)
}

// refused checks that c is refused for being too new, and returns who is in the way.
func refused(t *testing.T, n *Node, c *command.Command) string {
	t.Helper()
	o, err := n.Propose(t.Context(), c)
	var e *node.NotYetError
	if !errors.As(err, &e) || !errors.Is(err, node.ErrNotYetSupported) {
		t.Fatalf("code %d, error %v", o.Code, err)
	}
	return e.Error()
}

func taken(t *testing.T, n *Node, c *command.Command) {
	t.Helper()
	if o, err := n.Propose(t.Context(), c); err != nil || o.Code != locktable.Granted {
		t.Fatalf("code %d, error %v", o.Code, err)
	}
}

// replace stops a node and has another one of that version join in its stead: what an upgrade does to a volatile node.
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

func TestNewClusterStartsAtWhatAllKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version3, version2, version3)
		m.AwaitLevel(2)
		for name, n := range m.Nodes {
			taken(t, n, newCommand(name))
			newest := AcquireCmd("x", "x", 0)
			newest.LockDelay = int64(time.Second)
			if why := refused(t, n, command.FromAcquire(newest)); name != "n2" && why != "node n2 runs an older version" {
				t.Errorf("%s says: %s", name, why)
			}
		}
	})
}

// W10: one node after the other is upgraded. What is new is refused through every node, and harms nobody, until the last one is.
func TestRollingUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version1, version1)
		for _, name := range []string{"n1", "n2", "n3"} {
			for who, n := range m.Nodes {
				why := refused(t, n, newCommand("early"))
				if who < name && !strings.Contains(why, "n3 runs an older version") {
					t.Errorf("%s says: %s", who, why)
				}
				MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
			}
			replaceNode(t, m, name, version2)
			time.Sleep(5 * time.Second) // virtual: it votes, and the stewards have looked
		}
		m.AwaitLevel(2)
		for name, n := range m.Nodes {
			taken(t, n, newCommand(name))
			MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted) // kept through it all
		}
		for name, n := range m.Nodes {
			if len(n.Removed) > 0 {
				t.Errorf("%s shut down: %v", name, <-n.Removed)
			}
		}
	})
}

// A member that cannot be asked may be of any version.
func TestAbsentMemberKeepsTheLevelDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version2, version2)
		m.Isolate("addr1", true)
		n1 := m.Nodes["n1"]
		delete(m.Nodes, "n1")
		_, leader := m.Leader()
		time.Sleep(10 * time.Second) // virtual
		if why := refused(t, leader, newCommand("a")); why != "node n1 is unreachable, so its version is unknown" {
			t.Errorf("it says: %s", why)
		}
		if err := leader.Remove("n1"); err != nil {
			t.Fatal(err)
		}
		m.AwaitLevel(2)
		taken(t, leader, newCommand("a"))
		_ = n1.Close()
	})
}

func TestOlderNodeIsNotTakenIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version2, version2, version2)
		m.AwaitLevel(2)
		_, err := m.Start("n4", version1, &node.Cluster{Join: "addr1"})
		if err == nil || !strings.Contains(err.Error(), "version is 2, but node n4 supports only up to 1; upgrade") {
			t.Errorf("error %v", err)
		}
		if n4, err := m.Start("n5", version3, &node.Cluster{Join: "addr1"}); err != nil {
			t.Error(err)
		} else {
			m.Nodes["n5"] = n4
			taken(t, n4, newCommand("e"))
		}
	})
}

// A leader that has asked everybody must not raise in a later term: another leader may have taken in an older node since.
func TestRaiseOfAnotherTermIsVoid(t *testing.T) {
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
		// Nor when somebody has come since the members were asked.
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
				t.Errorf("%s is at level %d", name, got)
			}
		}
		// Nor may anybody else.
		if _, err := leader.Propose(t.Context(), command.FromRaise(&command.Raise{Version: 2})); !errors.Is(err, node.ErrNotYetSupported) {
			t.Errorf("error %v", err)
		}
	})
}

// A downgraded node stops at what it does not know, be it in the log or in a snapshot, and says what to do.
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
			taken(t, n, newCommand("a"))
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
			first := Receive(t, fatal)
			if !errors.Is(first, command.ErrNotUnderstood) || !strings.Contains(first.Error(), "run a newer server on this data") {
				t.Errorf("error %v", first)
			}
			for range fatal {
				continue
			}
			again, err := TryOpen(t.Context(), node.Config{Dir: dir, Simulation: version2})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = again.Close() }()
			taken(t, again, newCommand("a"))
		})
	}
}

// A single server has nobody to wait for.
func TestSingleServerRaisesAtOnce(t *testing.T) {
	dir := t.TempDir()
	for _, v := range []*node.Simulation{version1, version2, version3} {
		n, err := TryOpen(t.Context(), node.Config{Dir: dir, Simulation: v})
		if err != nil {
			t.Fatal(err)
		}
		if got := n.Status().Level; got != v.Schema.Version() {
			t.Errorf("level %d, want %d", got, v.Schema.Version())
		}
		if v == version1 {
			refused(t, n, newCommand("a"))
		} else {
			taken(t, n, newCommand("a"))
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
