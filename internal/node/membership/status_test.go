package membership_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// takeOver stops a member, and makes its address lead to the node by.
func takeOver(t *testing.T, c *Cluster, gone, by *Node) {
	t.Helper()
	delete(c.Nodes, gone.Store.Name())
	if err := gone.Close(); err != nil {
		t.Fatal(err)
	}
	alsoAt(t, c, by, gone.Addr())
}

// alsoAt makes n respond to calls at addr too. Raft's messages to addr are lost.
func alsoAt(t *testing.T, c *Cluster, n *Node, addr string) {
	t.Helper()
	if _, err := c.Listen(addr)(n.Hooks); err != nil {
		t.Fatal(err)
	}
}

func TestNodeAtAnotherMembersAddressIsNotTakenForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		followers := c.Followers()
		gone := followers[0].Store.Name()
		takeOver(t, c, followers[0], followers[1])
		for name, n := range c.Nodes {
			for _, m := range n.Members(t.Context()) {
				if m.Reachable == (m.Name == gone) {
					t.Errorf("%s says that %s is reachable: %v", name, m.Name, m.Reachable)
				}
				if m.RecordedAddress != "" {
					t.Errorf("%s says that %s has moved from %s", name, m.Name, m.RecordedAddress)
				}
			}
		}
		if err := leader.Transfer(gone); err == nil || !strings.Contains(err.Error(), "does not respond") {
			t.Errorf("transfer to %s: got error %v", gone, err)
		}
	})
}

// The node would get no entries as a voter, but count towards the quorum.
func TestNonVoterIsNotPromotedForAnotherNodesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		alsoAt(t, c, c.Followers()[0], "addr4")
		if err := leader.Engine.AddNonvoter("n4.0123abcd", "addr4", time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if s, _ := leader.Cluster.Member("n4"); s.Suffrage != raftutil.Nonvoter {
			t.Errorf("got member %+v", s)
		}
	})
}

// A follower's own suspicion must not count a second time.
func TestOneFollowerAtTwoAddressesIsNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		followers := c.Followers()
		takeOver(t, c, followers[0], followers[1])
		followers[1].Membership.Suspect(leader.Cluster.ID(), leader.Engine.Term())
		if followers[1].Membership.IsBestCandidate() {
			t.Error("the follower would start an election")
		}
	})
}
