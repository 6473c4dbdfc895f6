package membership_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// noticed is how long the nodes need to notice a lack of progress, and to act on it.
const noticed = 7 * time.Second

// requireProblem checks why n is not ready. "" means that it is ready.
func requireProblem(t *testing.T, n *Node, want string) {
	t.Helper()
	if got := n.Status().Reason; !strings.Contains(got, want) || want == "" && got != "" {
		t.Fatalf("%s has the problem %q, want %q", n.Store.Name(), got, want)
	}
}

func requireTerm(t *testing.T, n *Node, want uint64) {
	t.Helper()
	if got := n.Engine.Term(); got != want {
		t.Fatalf("the term has risen from %d to %d", want, got)
	}
}

// writeEntry commits an entry that leaves nothing to expire, so that the leader adds none of its own.
func writeEntry(t *testing.T, n *Node) {
	t.Helper()
	MustPropose(t, n, command.FromPoll(&command.Poll{}), locktable.Done)
}

// failPings loses the leader's responses to status requests, and passes all others to change.
func failPings(c *Cluster, leader *Node, change func(*command.HelloResponse)) {
	c.Intercept(func(resp *command.PeerResponse) error {
		switch status := resp.GetHello(); {
		case status.GetName() == leader.Store.Name():
			return errors.New("connection reset")
		case status != nil:
			change(status)
		}
		return nil
	})
}

func TestFollowersReplaceALeaderThatCannotCommitOnlyIfNoEntriesArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		follower, term := c.Followers()[0], leader.Engine.Term()
		c.Intercept(func(resp *command.PeerResponse) error {
			if status := resp.GetHello(); status.GetName() == name {
				status.Problem = command.HelloResponse_CANNOT_COMMIT
			}
			return nil
		})

		for range noticed / time.Second {
			writeEntry(t, leader)
			time.Sleep(time.Second)
		}
		requireProblem(t, follower, "cannot replicate")
		requireTerm(t, follower, term)
		for _, member := range follower.Members(t.Context()) {
			if !strings.Contains(member.Problem, "cannot replicate") {
				t.Errorf("the status of %s has the problem %q", member.Name, member.Problem)
			}
		}

		time.Sleep(noticed)
		if leader.Leads() {
			t.Error("the followers keep a leader from which they get no entries")
		}
	})
}

// A node's observations start over with each leader and each term, however the change is timed.
func TestUnreachableLeaderIsNoticedAfterAnElection(t *testing.T) {
	for name, open := range map[string]func(*testing.T) *Cluster{
		"a term that starts without a leader": func(t *testing.T) *Cluster {
			return OpenTrioWith(t, (&Disks{VoteLatency: 600 * time.Millisecond}).Simulation())
		},
		"the same leader in a later term": func(t *testing.T) *Cluster {
			c := OpenTrio(t)
			time.Sleep(time.Second)
			c.ElectLeaderAgain()
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := open(t)
				_, leader := c.Leader()
				time.Sleep(noticed)
				for _, n := range c.Nodes {
					requireProblem(t, n, "")
				}

				failPings(c, leader, func(*command.HelloResponse) {})
				time.Sleep(noticed)
				if leader.Leads() {
					t.Error("the followers keep a leader that they cannot call")
				}
			})
		})
	}
}

// The leader may need this follower for its quorum.
func TestFollowerThatObjectsAloneKeepsItsLeader(t *testing.T) {
	for name, isolateObjection := range map[string]func(*testing.T, *Cluster, *Node, []*Node){
		"the other follower does not object": func(_ *testing.T, c *Cluster, leader *Node, _ []*Node) {
			failPings(c, leader, func(status *command.HelloResponse) { status.ObjectsToTerm = 0 })
		},
		"it also responds at the other follower's address": func(t *testing.T, c *Cluster, leader *Node, followers []*Node) {
			takeOver(t, c, followers[1], followers[0])
			failPings(c, leader, func(*command.HelloResponse) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := OpenTrio(t)
				_, leader := c.Leader()
				followers := c.Followers()
				follower := followers[0]
				isolateObjection(t, c, leader, followers)

				time.Sleep(noticed)
				requireProblem(t, follower, "does not respond")
				writeEntry(t, leader)

				c.Intercept(nil)
				time.Sleep(1500 * time.Millisecond)
				requireProblem(t, follower, "")
				if term := follower.Membership.Greeting().GetObjectsToTerm(); term != 0 {
					t.Errorf("the follower still objects to the leader of term %d", term)
				}
			})
		})
	}
}

// A node may be unable to reach its own address. Here, no call to it gets a response.
func TestFollowerCountsItsOwnObjection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		followers := c.Followers()
		c.Intercept(func(resp *command.PeerResponse) error {
			if status := resp.GetHello(); status != nil && status.GetName() != followers[1].Store.Name() {
				return errors.New("connection reset")
			}
			return nil
		})

		time.Sleep(noticed)
		if !strings.Contains(c.Logs.String(), "a quorum gets no service from the leader") {
			t.Errorf("no follower has acted on the two objections:\n%s", c.Logs.String())
		}
	})
}

// Every check finds an entry that is not committed yet, and followers that lack the latest one.
func TestBusyClusterIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrioWith(t, (&Disks{LogLatency: 130 * time.Millisecond}).Simulation())
		_, leader := c.Leader()
		for start := time.Now(); time.Since(start) < noticed; {
			writeEntry(t, leader)
			for _, n := range c.Nodes {
				requireProblem(t, n, "")
			}
		}
	})
}

func TestFollowerThatDoesNotApplyIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil)
		leader := c.Nodes["n1"]
		var delay atomic.Int64
		slow := &node.Simulation{BeforeApply: func() { time.Sleep(time.Duration(delay.Swap(0))) }}
		follower, err := c.Start("n2", slow, &node.Cluster{Join: leader.Addr()})
		if err != nil {
			t.Fatal(err)
		}

		delay.Store(int64(noticed + time.Second))
		writeEntry(t, leader)
		time.Sleep(noticed)
		requireProblem(t, follower, "has fallen behind")
		time.Sleep(2 * time.Second)
		requireProblem(t, follower, "")
	})
}
