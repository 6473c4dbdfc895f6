package waiter_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Before transferring leadership, a stopping leader abandons the queue positions of clients that do
// not know their lock keys.
func TestStoppingLeaderAbandonsQueuePositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrioWith(t, (&Disks{LogLatency: 5 * time.Millisecond}).Simulation())
		name, leader := c.Leader()
		f := c.Followers()[0]
		MustAcquire(t, f, AcquireCmd("db", "holder", 0), locktable.Granted)
		gone := make(chan error)
		const clients = 10
		for i := range clients {
			go func() {
				_, err := leader.Acquire(t.Context(), AcquireCmd("db", fmt.Sprint("client", i), time.Minute), node.Policy{NewKey: true})
				gone <- err
			}()
		}
		time.Sleep(time.Second)
		if got := QueueLen(t, f, "db"); got != clients {
			t.Errorf("got %d waiters", got)
		}
		leader.StopWaiting()
		for range clients {
			if err := <-gone; !errors.Is(err, node.ErrStopping) {
				t.Error(err)
			}
		}
		if err := leader.Close(); err != nil {
			t.Error(err)
		}
		delete(c.Nodes, name)
		if got := QueueLen(t, f, "db"); got != 0 {
			t.Errorf("%d disconnected clients are still queued", got)
		}
	})
}

// A client that leaves while its node has no leader loses its queue position as soon as there is
// one, without waiting for the grace period (S9).
func TestAbandonIsRetriedAcrossElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		MustAcquire(t, old, AcquireCmd("db", "a", 0), locktable.Granted)
		ctx, cancel := context.WithCancel(t.Context())
		queued := StartWaiter(ctx, old, "b")
		synctest.Wait()
		if got := QueueLen(t, old, "db"); got != 1 {
			t.Fatalf("got %d waiters", got)
		}
		c.Isolate(c.Addrs[name], true)
		time.Sleep(100 * time.Millisecond) // it still considers itself the leader
		cancel()
		if a := Receive(t, queued); !errors.Is(a.Err, context.Canceled) {
			t.Fatal(a.Err)
		}
		time.Sleep(5 * time.Second) // longer than a command waits for a leader
		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second)
		if got := QueueLen(t, c.Followers()[0], "db"); got != 0 {
			t.Errorf("got %d waiters 10 s after the only one left", got)
		}
	})
}

func TestAbandonRevokesOnlyIfTheServerAloneKnowsTheKey(t *testing.T) {
	for _, c := range []struct {
		name      string
		policy    node.Policy
		inSession bool
		revoked   bool
	}{
		{"generated key", node.Policy{NewKey: true}, false, true},
		{"generated key in a session", node.Policy{NewKey: true}, true, false},
		{"own key", node.Policy{}, false, false},
		{"own key, long poll", longPoll(pollTimeout), false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, a := Open(t, ""), AcquireCmd("db", "a", time.Minute)
				if c.inSession {
					a.Session, a.Ttl = Key("session"), 0
					MustPropose(t, n, command.FromOpenSession(&command.OpenSession{Id: a.Session, Ttl: int64(time.Minute)}), locktable.Opened)
				}
				MustAcquire(t, n, a, locktable.Granted)
				n.Abandon(a, c.policy)
				time.Sleep(25 * time.Second) // less than the TTL
				want := locktable.Held
				if c.revoked {
					want = locktable.Granted
				}
				MustAcquire(t, n, AcquireCmd("db", "b", 0), want)
			})
		})
	}
}

// The log stalls, and commits the grant after the client has got an error. Only a client that knows
// its lock key can still use or release the lease.
func TestGrantWithUnknownOutcome(t *testing.T) {
	for _, c := range []struct {
		name       string
		newKey     bool
		atDelivery bool // the log stalls after the grant, instead of before it
		want       locktable.Code
	}{
		{name: "try-lock with a generated key", newKey: true, want: locktable.Granted},
		{name: "try-lock with its own key", want: locktable.Held},
		{name: "delivery with a generated key", newKey: true, atDelivery: true, want: locktable.Granted},
		{name: "delivery with its own key", atDelivery: true, want: locktable.Held},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, pause, resume := OpenPausable(t)
				acquire, policy := forAnHour("a", 0), node.Policy{NewKey: c.newKey}
				if c.atDelivery {
					acquire = forAnHour("a", time.Minute)
					policy.Client = beforeDelivery(pause)
				} else {
					pause()
				}

				_, err := n.Acquire(t.Context(), acquire, policy)
				resume()
				if !errors.Is(err, node.ErrUnknown) {
					t.Fatalf("got error %v, want an unknown outcome", err)
				}

				time.Sleep(time.Second)
				MustAcquire(t, n, AcquireCmd("db", "b", 0), c.want)
			})
		})
	}
}

// The grant arrives just as the client leaves. The node revokes it, and so must not return it (S9).
// Either event may be noticed first, hence the repetition.
func TestRevokedGrantIsNotReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		for i := range 30 {
			holder := fmt.Sprint(i, "holder")
			MustAcquire(t, n, AcquireCmd("db", holder, 0), locktable.Granted)

			ctx, leave := context.WithCancel(t.Context())
			policy := node.Policy{NewKey: true, Placed: func() {
				MustRelease(t, n, "db", holder)
				leave()
			}}
			out, err := n.Acquire(ctx, AcquireCmd("db", fmt.Sprint(i, "waiter"), time.Minute), policy)
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("got code %d, error %v; want a cancellation", out.Code, err)
			}
			synctest.Wait()
		}
	})
}

// While the log is stalled, a client cannot return, so that time does not count against it (S8).
func TestDisconnectedClientOutlastsAStalledLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pause, resume := OpenPausable(t)
		holdLong(t, n)
		ctx, leave := context.WithCancel(t.Context())
		first := StartAcquire(ctx, n, AcquireCmd("db", "k", -1), longPoll(pollTimeout))
		later := StartWaiter(t.Context(), n, "x")
		leave()
		Receive(t, first)

		pause()
		time.Sleep(4750 * time.Millisecond) // longer than a client has to return
		again := StartAcquire(t.Context(), n, AcquireCmd("db", "k", -1), longPoll(pollTimeout))
		resume()

		MustRelease(t, n, "db", "h")
		AssertPending(t, later)
		if got := Receive(t, again); got.Err != nil || got.Out.Code != locktable.Granted {
			t.Errorf("got code %d, error %v", got.Out.Code, got.Err)
		}
	})
}

// Two nodes that have just started must not give their requests the same ID. The node that the
// client has left would abandon the retry's queue position (S8).
func TestRetryThroughAnotherNodeOutlivesOldConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		followers := c.Followers()
		holdLong(t, leader)
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		StartWaiter(ctx, followers[0], "k")
		retry := StartWaiter(t.Context(), followers[1], "k")

		leave()
		time.Sleep(100 * time.Millisecond)
		MustRelease(t, leader, "db", "h")
		if got := Receive(t, retry); got.Err != nil || got.Out.Code != locktable.Granted {
			t.Errorf("got code %d, error %v", got.Out.Code, got.Err)
		}
	})
}

// Otherwise every client that has ever disconnected would add to the log for as long as the node runs.
func TestDisconnectedClientIsAbandonedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, t.TempDir())
		entriesIn10Seconds := func() uint64 {
			before := n.FSM.AppliedIndex()
			time.Sleep(10 * time.Second)
			return n.FSM.AppliedIndex() - before
		}
		holdLong(t, n)
		idle := entriesIn10Seconds()

		ctx, leave := context.WithCancel(t.Context())
		poll := StartAcquire(ctx, n, AcquireCmd("db", "k", -1), longPoll(pollTimeout))
		synctest.Wait()
		leave()
		Receive(t, poll)
		time.Sleep(6 * time.Second)
		if got := QueueLen(t, n, "db"); got != 0 {
			t.Fatalf("got %d waiters, want none", got)
		}

		// The interval may contain one more tick than the first.
		if got := entriesIn10Seconds(); got > idle+1 {
			t.Errorf("the log grows by %d entries in 10 s, but by %d before the client left", got, idle)
		}
	})
}
