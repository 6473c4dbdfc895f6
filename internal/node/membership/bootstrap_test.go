package membership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// Without a transport, a member would wait for the other voters forever.
func TestMemberWithoutTransportFailsToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := storage.NewMemory()
		onDisk := func(o storage.Options) (*storage.Store, error) {
			return storage.OpenOn(o, disk.Attach(func() bool { return false }))
		}
		c := OpenTrioWith(t, &node.Simulation{Open: func(o storage.Options) (*storage.Store, error) {
			if o.Name == "n1" {
				return onDisk(o)
			}
			return storage.OpenVolatile(o), nil
		}})
		if err := c.Nodes["n1"].Close(); err != nil {
			t.Fatal(err)
		}
		delete(c.Nodes, "n1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n, err := TryOpen(ctx, node.Config{Dir: "not used", Simulation: &node.Simulation{Open: onDisk}})
		if err == nil {
			_ = n.Close()
		}
		if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "--cluster-listen") {
			t.Errorf("got error %v", err)
		}
	})
}

// A single server whose configuration still lists a non-voter works without it.
func TestSingleServerIgnoresLeftoverNonVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := storage.NewMemory()
		sim := &node.Simulation{Open: func(o storage.Options) (*storage.Store, error) {
			return storage.OpenOn(o, disk.Attach(func() bool { return false }))
		}}
		c := OpenCluster(t, sim)
		if err := c.Nodes["n1"].Raft().AddNonvoter("n2.0123abcd", "addr2", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		if err := c.Nodes["n1"].Close(); err != nil {
			t.Fatal(err)
		}
		delete(c.Nodes, "n1")
		n, err := TryOpen(t.Context(), node.Config{Dir: "not used", Simulation: sim})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = n.Close() }()
		if m := n.Members(t.Context()); len(m) != 2 || !m[0].Reachable || m[1].Reachable {
			t.Errorf("got members %+v", m)
		}
		time.Sleep(2 * time.Second)
		if got := n.Engine.ConfiguredServers()[0].Address; got != "addr1" {
			t.Errorf("Raft has written the address %s to a log that the server appends to by itself", got)
		}
		for _, err := range []error{n.Promote("n1"), n.Promote("n2"), n.Remove("n2"), n.Transfer("")} {
			AssertRefused(t, err, "--cluster-listen")
		}
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
	})
}

// All founders find each other empty at the same moment. If more than one wrote a configuration, they
// would have different cluster IDs, and reject each other.
func TestSimultaneousFoundersFormOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t)
		members := map[string]string{"n1": "addr-of-n1", "n2": "addr-of-n2"}
		c.Isolate("addr-of-n1", true)
		results := make(chan opened, len(members))
		for name := range members {
			go func() {
				n, err := c.Start(name, nil, &node.Cluster{Members: members})
				results <- opened{n, err}
			}()
		}
		synctest.Wait()

		c.Intercept(func(*command.PeerResponse) error {
			time.Sleep(time.Millisecond)
			return nil
		})
		c.Isolate("addr-of-n1", false)
		for range members {
			if result := ReceiveWithin(t, 2*time.Minute, results); result.err != nil {
				t.Error(result.err)
			}
		}
	})
}

func TestNodeThatIsNoFounderFailsToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := OpenCluster(t).Start("n2", nil, &node.Cluster{Members: map[string]string{"n1": "addr1"}})
		if err == nil || !strings.Contains(err.Error(), "node n2 is not among the members") {
			t.Errorf("got error %v", err)
		}
	})
}

// Behind a NAT or a Kubernetes service, a node may be unable to reach the address that others use.
func TestFounderNeedNotReachItsOwnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t)
		c.Isolate("addr-of-n1", true)
		n, err := c.Start("n1", nil, &node.Cluster{Members: map[string]string{"n1": "addr-of-n1"}})
		if err != nil {
			t.Fatal(err)
		}

		// It also counts itself towards the quorum that a change needs.
		if err := errors.Join(n.Engine.AddNonvoter("n2.0123abcd", "addr2", time.Second), n.Remove("n2")); err != nil {
			t.Error(err)
		}
	})
}

func TestNodeJoinsAndVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		f := c.Followers()
		MustAcquire(t, f[0], AcquireCmd("db", "a", 0), locktable.Granted)
		n4, err := c.Start("n4", nil, &node.Cluster{Join: c.Addrs["n2"]})
		if err != nil {
			t.Fatal(err)
		}
		c.Nodes["n4"] = n4
		MustAcquire(t, n4, AcquireCmd("db", "b", 0), locktable.Held)
		time.Sleep(5 * time.Second)
		for _, m := range n4.Members(t.Context()) {
			if !m.Voter || !m.Reachable {
				t.Errorf("got member %+v", m)
			}
		}
	})
}

// A node that has lost its disk must not return under its old name and vote again.
func TestWipedNodeIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, _ := c.Leader()
		victim := "n1"
		if name == victim {
			victim = "n2"
		}
		if err := c.Nodes[victim].Close(); err != nil {
			t.Fatal(err)
		}
		delete(c.Nodes, victim)
		_, err := c.Start(victim, nil, &node.Cluster{Members: c.Addrs})
		if err == nil || !strings.Contains(err.Error(), "node "+victim+" is a member") || !strings.Contains(err.Error(), "doubledutch cluster remove "+victim) {
			t.Errorf("got error %v", err)
		}
		_, err = c.Start(victim, nil, &node.Cluster{Join: c.Addrs[name]})
		AssertRefused(t, err, "remove it first")
		if errors.Is(err, context.DeadlineExceeded) {
			t.Error("the node has retried a final rejection")
		}
		if err := c.Nodes[name].Remove(victim); err != nil {
			t.Fatal(err)
		}
		_, err = c.Start(victim, nil, &node.Cluster{Members: c.Addrs})
		if err == nil || !strings.Contains(err.Error(), "node "+victim+" is not a member; start it with --join") {
			t.Errorf("after the removal: got error %v", err)
		}
		n, err := c.Start(victim, nil, &node.Cluster{Join: c.Addrs[name]})
		if err != nil {
			t.Fatal(err)
		}
		c.Nodes[victim] = n
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
	})
}
