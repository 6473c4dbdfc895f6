package waiter_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestWaiterOnAFollowerIsWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		f := c.Followers()
		MustAcquire(t, f[0], AcquireCmd("db", "a", 0), locktable.Granted)
		got := StartWaiter(t.Context(), f[1], "b")
		time.Sleep(10 * time.Second)
		AssertPending(t, got)
		released := time.Now()
		MustRelease(t, f[0], "db", "a")
		if a := Receive(t, got); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Fatalf("got code %d, error %v", a.Out.Code, a.Err)
		}
		// The leader pushes the result, so the follower need not wait for the commit timeout.
		if waited := time.Since(released); waited >= node.LAN.Commit {
			t.Errorf("woken %v after the release", waited)
		}
	})
}

// One replica of a service runs a task, and another waits for its result through a follower.
func TestClaimThroughAFollowerWaitsForTheResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		c.AwaitLevel(command.Version)
		f := c.Followers()
		MustAcquire(t, f[0], ClaimCmd("migrate", "a", 0), locktable.Granted)
		got := StartAcquire(t.Context(), f[1], ClaimCmd("migrate", "b", -1), node.Policy{})
		time.Sleep(10 * time.Second)
		AssertPending(t, got)
		done := time.Now()
		MustFinish(t, f[0], "migrate", "a", "42 tables")
		a := Receive(t, got)
		if a.Err != nil || a.Out.Code != locktable.NotClaimable || a.Out.Task == nil || a.Out.Task.Status != locktable.TaskDone ||
			a.Out.Task.Text != "42 tables" {
			t.Fatalf("%+v %+v", a, a.Out.Task)
		}
		if waited := time.Since(done); waited >= node.LAN.Commit {
			t.Errorf("returned %v after the end", waited)
		}
	})
}

func TestTaskClaimAndWaitersSurviveFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		c.AwaitLevel(command.Version)
		name, old := c.Leader()
		f := c.Followers()
		claimed := MustAcquire(t, old, ClaimCmd("t", "a", 0), locktable.Granted)
		queued := StartAcquire(t.Context(), f[0], ClaimCmd("t", "b", -1), node.Policy{})
		synctest.Wait()
		c.Isolate(c.Addrs[name], true)
		delete(c.Nodes, name)
		again := MustAcquire(t, f[1], ClaimCmd("t", "a", 0), locktable.Granted)
		if again.Token != claimed.Token || again.Task.Attempts != 1 {
			t.Errorf("got token %d after %d, attempt %d", again.Token, claimed.Token, again.Task.Attempts)
		}
		AssertPending(t, queued)
		o, err := f[1].Propose(t.Context(), command.FromFinishTask(&command.FinishTask{Name: "t", Key: Key("a"), Failed: true}))
		if err != nil || o.Code != locktable.Finished {
			t.Fatalf("got code %d, error %v", o.Code, err)
		}
		if a := Receive(t, queued); a.Err != nil || a.Out.Code != locktable.Granted || a.Out.Token != claimed.Token+1 || a.Out.Task.Attempts != 2 {
			t.Errorf("got %+v", a)
		}
		c.Nodes[name] = old
	})
}

// The leader rejects the delayed first copy as a whole, so its commands have no outcomes.
func TestLeaderRejectsDelayedCopyOfAForwardedWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		follower := c.Followers()[0]
		deliver := c.Withhold(func(req *command.PeerRequest) bool { return req.GetForward() != nil })
		MustAcquire(t, follower, AcquireCmd("db", "a", time.Minute), locktable.Granted)
		MustRelease(t, follower, "db", "a")

		deliver()
		MustAcquire(t, leader, AcquireCmd("db", "b", 0), locktable.Granted)
	})
}

// A node can be elected while it is starting, when its waiters do not get events yet.
func TestStartingLeaderKeepsNoForwardedWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Node
		listen := func(hooks node.Hooks) (node.Transport, error) {
			n.Hooks = hooks
			return NewNetwork().Listen("addr1")(hooks)
		}
		n.Node = node.New(node.Config{
			Cluster: &node.Cluster{Name: "n1", Members: map[string]string{"n1": "addr1"}, Listen: listen},
		})

		forwardWholeWait := func(*locktable.AccessTokens) error {
			n.Components = n.Node.Components()
			waiter := AcquireCmd("db", "b", time.Minute)
			waiter.RequestId = 7
			forward := &command.Forward{Commands: []*command.Command{
				command.FromAcquire(AcquireCmd("db", "a", 0)),
				command.FromAcquire(waiter),
				command.FromRelease(&command.Release{Name: "db", Key: Key("a")}),
			}}
			resp := n.Handle(t, n.Cluster.Self(), &command.PeerRequest{
				Term: n.Engine.Term(),
				Op:   &command.PeerRequest_Forward{Forward: forward},
			})
			outcomes := resp.GetForwarded().GetOutcomes()
			if len(outcomes) != 3 || locktable.Code(outcomes[1].GetCode()) != locktable.Waiting {
				t.Errorf("the second acquire did not wait: %v", resp)
			}
			return nil
		}
		if err := n.Open(t.Context(), forwardWholeWait); err != nil {
			t.Fatal(err)
		}

		if count := n.Waiters.RemoteCount(); count != 0 {
			t.Errorf("%d forwarded waiters are still tracked after their grant", count)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Raft goes on applying entries while the engine shuts down, and one of them may end a wait.
func TestWaitThatEndsDuringShutdownDoesNotCrashTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := OpenCluster(t, nil).Nodes["n1"]
		forwarded := AcquireCmd("db", "a", time.Minute)
		forwarded.RequestId = 7
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}

		n.Waiters.TrackForwarded("n2", []*command.Command{command.FromAcquire(forwarded)})
		n.Waiters.Deliver(1, []locktable.Event{{Kind: locktable.EventGranted, RequestID: 7}})
		synctest.Wait() // a push would end a call that has not begun, and so panic
	})
}
