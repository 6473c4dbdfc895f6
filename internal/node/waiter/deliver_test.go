package waiter_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/waiter"
)

// needsConfirmation returns an acquire whose grant has a short TTL until its node confirms it.
func needsConfirmation() *command.Acquire {
	a := AcquireCmd("db", "a", time.Minute)
	a.Ttl = int64(2 * waiter.UnconfirmedTTL)
	return a
}

// The node's confirmation does not prove that the client has seen the grant.
func TestConfirmedGrantIsRevokedIfItsResponseIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a := Open(t, ""), needsConfirmation()
		if out := MustAcquire(t, n, a, locktable.Granted); out.TTL != 2*waiter.UnconfirmedTTL {
			t.Fatalf("the grant has the TTL %v, so it was not confirmed", out.TTL)
		}
		n.Abandon(a, node.Policy{NewKey: true})
		synctest.Wait()
		MustAcquire(t, n, AcquireCmd("db", "b", 0), locktable.Granted)
	})
}

// The lease ends between its grant and its confirmation, and another client gets the lock.
func TestGrantIsNotDeliveredIfItsConfirmationFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		c.AwaitLevel(command.Version)
		_, leader := c.Leader()
		delivering := make(chan struct{})
		c.Intercept(func(resp *command.PeerResponse) error {
			if resp.GetForwarded() != nil {
				<-delivering
			}
			return nil
		})
		result := StartAcquire(t.Context(), c.Followers()[0], needsConfirmation(), node.Policy{})
		time.Sleep(10 * time.Millisecond)
		MustRelease(t, leader, "db", "a")
		MustAcquire(t, leader, AcquireCmd("db", "b", 0), locktable.Granted)
		close(delivering)
		if r := Receive(t, result); r.Err != nil || r.Out.Code != locktable.NotHeld {
			t.Errorf("got code %d, error %v; want to be told that the lease has ended", r.Out.Code, r.Err)
		}
	})
}
