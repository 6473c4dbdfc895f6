package membership_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/membership"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// opened is the result of opening a node in the background.
type opened struct {
	node *Node
	err  error
}

// startWaiting starts a node that waits to be added.
func startWaiting(m *Cluster, name string, v *node.Simulation) <-chan opened {
	c := make(chan opened, 1)
	go func() {
		n, err := m.Start(name, v, &node.Cluster{Await: true})
		c <- opened{n, err}
	}()
	synctest.Wait()
	return c
}

func awaitOpened(t *testing.T, m *Cluster, name string, c <-chan opened) *Node {
	t.Helper()
	o := ReceiveWithin(t, 2*time.Minute, c)
	if o.err != nil {
		t.Fatal(o.err)
	}
	m.Nodes[name] = o.node
	return o.node
}

func TestAddNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version2, version2, version2)
		m.AwaitLevel(2)
		f := m.Followers()[0]
		MustAcquire(t, f, AcquireCmd("db", "a", 0), locktable.Granted)
		AssertRefused(t, f.Add("n4", "addr-of-n4"), "no node responds at addr-of-n4")
		if err := f.Add("n2", "addr2"); err != nil { // already a member
			t.Error(err)
		}
		n4 := startWaiting(m, "n4", version2)
		AssertRefused(t, f.Add("n5", "addr-of-n4"), "at addr-of-n4 is named n4, not n5")
		AssertRefused(t, f.Add("a.b", "addr-of-n4"), node.CheckName("a.b").Error())
		old := startWaiting(m, "n6", version1)
		AssertRefused(t, f.Add("n6", "addr-of-n6"), "upgrade that node")
		if err := f.Add("n4", "addr-of-n4"); err != nil { // through a follower
			t.Fatal(err)
		}
		n := awaitOpened(t, m, "n4", n4)
		mustGrant(t, n, newCommand("x"))
		if err := f.Add("n4", "addr-of-n4"); err != nil { // idempotent
			t.Error(err)
		}
		time.Sleep(5 * time.Second)
		for _, s := range n.Members(t.Context()) {
			if !s.Voter || !s.Reachable {
				t.Errorf("got member %+v", s)
			}
		}
		time.Sleep(time.Minute) // until n6 gives up waiting
		if o := ReceiveWithin(t, 2*time.Minute, old); o.err == nil || !strings.Contains(o.err.Error(), "no cluster has added this node") {
			t.Errorf("got error %v", o.err)
		}
	})
}

func TestNodeOfAnotherClusterCannotBeAdded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		other, err := c.Start("n4", nil, &node.Cluster{})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = other.Close() }()
		AssertRefused(t, c.Nodes["n1"].Add("n4", other.Addr()), "node n4 is not waiting to be added")
	})
}

func TestNodeIsPromotedOnlyOnceItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil)
		_, leader := c.Leader()
		for range membership.MaxPromotionLag + 100 {
			MustPropose(t, leader, TryLockCmd("db"), locktable.Granted)
		}
		waiting := startWaiting(c, "n2", &node.Simulation{BeforeApply: func() { time.Sleep(100 * time.Millisecond) }})
		if err := leader.Add("n2", "addr-of-n2"); err != nil {
			t.Fatal(err)
		}

		time.Sleep(5 * time.Second) // for 50 entries
		if got, _ := leader.Cluster.Member("n2"); got.Suffrage != raftutil.Nonvoter {
			t.Errorf("while it is behind: got member %+v, want a non-voter", got)
		}

		awaitOpened(t, c, "n2", waiting)
		time.Sleep(time.Minute)
		if got, found := leader.Cluster.Member("n2"); !found || got.Suffrage != raftutil.Voter {
			t.Errorf("afterwards: got member %+v, want a voter", got)
		}
	})
}

// It has no vote until it has caught up, wherever it is.
func TestNonVoterThatMovesIsNotPromoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := OpenCluster(t, version1, version1, version1).Leader()
		for _, addr := range []string{"old-addr-of-n4", "new-addr-of-n4"} {
			member := &command.Member{Name: "n4", Instance: "0123abcd", Address: addr}
			if err := leader.Membership.AddMember(member); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := leader.Cluster.Member("n4"); got.Address != "new-addr-of-n4" || got.Suffrage != raftutil.Nonvoter {
			t.Errorf("got member %+v, want a non-voter at the new address", got)
		}

		// The same holds if the leader finds it at an address from its own flags.
		moved, _ := leader.Cluster.Member("n4")
		leader.Engine.OverrideAddress(moved, "third-addr-of-n4")
		time.Sleep(time.Second)
		if got, _ := leader.Cluster.Member("n4"); got.Suffrage != raftutil.Nonvoter {
			t.Errorf("got member %+v, want a non-voter", got)
		}
	})
}

// The leader may fail between adding a node and adopting it. The reconciliation loop then adopts
// it.
func TestAdoptionIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version1, version1)
		_, leader := m.Leader()
		waiting := startWaiting(m, "n4", version1)
		res, err := leader.Cluster.CallOutsider("addr-of-n4", &command.PeerRequest{Op: &command.PeerRequest_Hello{Hello: &command.Hello{}}})
		if err != nil || !res.GetHello().GetWaiting() {
			t.Fatalf("%v, error %v", res, err)
		}
		g := res.GetHello()
		if err := leader.Membership.AddMember(&command.Member{Name: "n4", Instance: g.GetInstance(), Address: "addr-of-n4"}); err != nil {
			t.Fatal(err)
		}
		MustAcquire(t, awaitOpened(t, m, "n4", waiting), AcquireCmd("db", "a", 0), locktable.Granted)
	})
}

// A waiting node accepts no commands, and only an adoption that names it and comes from that
// cluster.
func TestWaitingNodeRejectsInvalidRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenCluster(t, version1, version1, version1)
		_, leader := m.Leader()
		waiting := startWaiting(m, "n4", version1)
		res, err := leader.Cluster.CallOutsider("addr-of-n4", &command.PeerRequest{Op: &command.PeerRequest_Hello{Hello: &command.Hello{}}})
		if err != nil {
			t.Fatal(err)
		}
		instance := res.GetHello().GetInstance()
		for _, a := range []*command.Adopt{
			{ClusterId: strings.Repeat("0c", 16), Name: "n4", Instance: instance},
			{ClusterId: leader.Store.ClusterID(), Name: "n5", Instance: instance},
			{ClusterId: leader.Store.ClusterID(), Name: "n4", Instance: "x" + instance},
		} {
			if _, err := leader.Cluster.CallOutsider("addr-of-n4", &command.PeerRequest{Op: &command.PeerRequest_Adopt{Adopt: a}}); err == nil {
				t.Errorf("the node accepted the adoption %v", a)
			}
		}
		forward := &command.PeerRequest{Op: &command.PeerRequest_Forward{Forward: &command.Forward{}}}
		if _, err := leader.Cluster.CallOutsider("addr-of-n4", forward); err == nil {
			t.Error("a waiting node accepted commands")
		}
		// A member accepts neither commands nor changes from a node without a cluster.
		outsider := cluster.Peer{Name: "n9", Instance: instance}
		for _, r := range []*command.PeerRequest{
			forward,
			{Op: &command.PeerRequest_Change{Change: &command.Change{Kind: command.Change_REMOVE, Name: "n1"}}},
			{Op: &command.PeerRequest_Adopt{Adopt: &command.Adopt{}}},
		} {
			if res := leader.Handle(t, outsider, r); res.GetError().GetCode() != command.PeerError_REFUSED {
				t.Errorf("%v got the response %v", r, res)
			}
		}
		if err := leader.Add("n4", "addr-of-n4"); err != nil {
			t.Fatal(err)
		}
		awaitOpened(t, m, "n4", waiting)
	})
}
