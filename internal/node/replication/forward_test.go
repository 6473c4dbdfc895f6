package replication_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A leader that loses leadership must not forward a follower's command in turn. The follower has
// resent it and responded to its client, so a second copy would be a grant that no client knows of.
func TestDeposedLeaderDoesNotReforward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		other := c.Followers()[0]
		c.Isolate(c.Addrs[name], true)
		// blocks the leader loop
		go func() { _, _ = old.Propose(t.Context(), TryLockCmd("first")) }()
		// it still considers itself the leader
		time.Sleep(10 * time.Millisecond)
		responses := make(chan *command.PeerResponse, 1)
		go func() {
			responses <- old.Handle(t, other.Cluster.Self(), &command.PeerRequest{Term: old.Engine.Term(), Op: &command.PeerRequest_Forward{
				Forward: &command.Forward{Commands: []*command.Command{TryLockCmd("second")}},
			}})
		}()
		time.Sleep(3 * time.Second) // until another node is elected
		c.Isolate(c.Addrs[name], false)
		outcomes := (<-responses).GetForwarded().GetOutcomes()
		if len(outcomes) != 1 || outcomes[0].GetFailure() != command.WireOutcome_UNAVAILABLE {
			t.Errorf("got outcomes %v", outcomes)
		}
		time.Sleep(10 * time.Second)
		err := other.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) {
			if i, known := table.Lock("second", 1); known {
				t.Errorf("the lock is there: %+v", i)
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// Two requests with the same lock key are in a batch whose response is lost. Resending must not let
// the older request take the queue position from the newer one.
func TestOlderRequestWithSameKeyIsNotResent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		f := c.Followers()[0]
		MustAcquire(t, leader, AcquireCmd("db", "h", 0), locktable.Granted)
		var batches atomic.Int32
		c.Intercept(func(resp *command.PeerResponse) error {
			if resp.GetForwarded() == nil {
				return nil
			}
			switch batches.Add(1) {
			case 1:
				time.Sleep(50 * time.Millisecond) // until both requests are queued
			case 2:
				return errors.New("response lost")
			}
			return nil
		})
		ahead := StartWaiter(t.Context(), f, "x")
		older, newer := StartWaiter(t.Context(), f, "k"), StartWaiter(t.Context(), f, "k")
		time.Sleep(time.Second)
		if n := batches.Load(); n < 3 {
			t.Fatalf("got %d batches", n)
		}
		if a := Receive(t, older); a.Err == nil && a.Out.Code != locktable.Cancelled {
			t.Errorf("the older connection: code %d", a.Out.Code)
		}
		AssertPending(t, newer)
		MustRelease(t, leader, "db", "h")
		MustRelease(t, leader, "db", "x")
		Receive(t, ahead)
		if a := Receive(t, newer); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("the newer connection: code %d, error %v", a.Out.Code, a.Err)
		}
	})
}

func setCmd(key string, wait time.Duration, names ...string) *command.Acquire {
	a := AcquireCmd("", key, wait)
	for _, n := range names {
		a.Set = append(a.Set, &command.SetMember{Name: n})
	}
	return a
}

// Multi-lock acquires, release requests, breaks and handovers can be retried through any node, even
// after a failover, without a second effect (S10). All nodes keep the same lease history.
func TestRetriesAreIdempotentAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, _ := c.Leader()
		f := c.Followers()
		c.AwaitLevel(command.Version)
		set := MustAcquire(t, f[0], setCmd("s", 0, "a", "b"), locktable.Granted)
		queued := StartAcquire(t.Context(), f[1], ownedBy(AcquireCmd("a", "w", time.Hour), "worker"), node.Policy{})
		time.Sleep(time.Second)
		ask := command.FromAsk(&command.Ask{Name: "a", Owner: "ops", Reason: "now", Within: int64(time.Minute)})
		MustPropose(t, f[0], ask, locktable.Done)

		c.Isolate(c.Addrs[name], true)
		again := MustAcquire(t, f[1], setCmd("s", 0, "a", "b"), locktable.Granted)
		if again.Token != set.Token {
			t.Errorf("got token %d, and %d through another node after the leader failed", set.Token, again.Token)
		}
		MustPropose(t, f[1], ask, locktable.Done)
		renewed := MustPropose(t, f[1], command.FromRenew(&command.Renew{Name: "b", Key: Key("s")}), locktable.Renewed)
		if renewed.Ask == nil || renewed.Ask.Reason != "now" {
			t.Errorf("the renewal reports the release request %+v", renewed.Ask)
		}
		AssertPending(t, queued)

		brk := command.FromBreak(&command.Break{Name: "b", UpToToken: set.Token, Owner: "ops", Reason: "it hangs"})
		MustPropose(t, f[0], brk, locktable.Released)
		next := Receive(t, queued)
		if next.Err != nil || next.Out.Code != locktable.Granted || next.Out.Token <= set.Token {
			t.Fatalf("got code %d, token %d, %v", next.Out.Code, next.Out.Token, next.Err)
		}
		MustPropose(t, f[1], brk, locktable.NotHeld) // the next holder is unaffected
		MustPropose(t, f[1], command.FromRenew(&command.Renew{Name: "a", Key: Key("s")}), locktable.Broken)
		MustAcquire(t, f[0], AcquireCmd("a", "w", time.Hour), locktable.Granted)

		successor := StartAcquire(t.Context(), f[0], ownedBy(AcquireCmd("a", "x", time.Hour), "successor"), node.Policy{})
		time.Sleep(time.Second)
		hand := command.FromHandOver(&command.HandOver{Name: "a", Key: Key("w"), To: "successor"})
		MustPropose(t, f[1], hand, locktable.Released)
		if s := Receive(t, successor); s.Err != nil || s.Out.Code != locktable.Granted {
			t.Fatalf("got code %d, %v", s.Out.Code, s.Err)
		}
		MustPropose(t, f[0], hand, locktable.NotHeld)

		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second)
		for name, n := range c.Nodes {
			n.ReadStale(func(tb *locktable.Table, _ uint64, _ time.Duration) {
				var ends []locktable.EventKind
				for _, p := range tb.History("a", 10) {
					ends = append(ends, p.How)
				}
				if len(ends) != 2 || ends[0] != locktable.EventHandedOver || ends[1] != locktable.EventBroken {
					t.Errorf("%s remembers %v", name, ends)
				}
			})
		}
	})
}

func ownedBy(a *command.Acquire, owner string) *command.Acquire {
	a.Owner = owner
	return a
}
