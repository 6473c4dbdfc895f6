package waiter_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/waiter"
)

// TestWaiterOfACutOffNodeIsSentAway: a node that hears from no leader cannot know how a wait ends. Its clients are not left
// hanging, and find their places at another node.
func TestWaiterOfACutOffNodeIsSentAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		f := c.Followers()
		cut, other := f[0], f[1]
		MustAcquire(t, other, AcquireCmd("db", "a", 0), locktable.Granted)
		first := StartWaiter(t.Context(), cut, "b")
		time.Sleep(time.Second) // virtual
		second := StartWaiter(t.Context(), other, "c")
		time.Sleep(time.Second)
		AssertPending(t, first)

		start := time.Now()
		c.Isolate(cut.Addr(), true)
		if a := <-first; !errors.Is(a.Err, node.ErrUnknown) || errors.Is(a.Err, node.ErrUnavailable) {
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
		if took := time.Since(start); took > cluster.LeaderWait+2*waiter.PartitionCheckInterval {
			t.Errorf("it took %v", took)
		}
		AssertPending(t, second)

		again := StartWaiter(t.Context(), other, "b")
		time.Sleep(time.Second)
		MustRelease(t, other, "db", "a")
		if a := <-again; a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
		AssertPending(t, second)
		c.Isolate(cut.Addr(), false)
		MustRelease(t, other, "db", "b")
		if a := <-second; a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
	})
}

// L1: elections upon elections, with a leader in between for whom no entry gets through, end no wait later than its node's own clock says.
func TestWaitThatClusterTimeDoesNotEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		cut := c.Followers()[0]
		MustAcquire(t, cut, AcquireCmd("db", "a", 0), locktable.Granted)
		start := time.Now()
		got := StartWaiter(t.Context(), cut, "b") // for a minute
		stop, all := make(chan struct{}), func(apart bool) {
			for _, addr := range c.Addrs {
				c.Isolate(addr, apart)
			}
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			// Apart for 2 s, which is not long enough to be taken for cut off, and together until somebody leads.
			for apart := true; ; apart = !apart {
				all(apart)
				select {
				case <-time.After(map[bool]time.Duration{true: 2 * time.Second, false: 1500 * time.Millisecond}[apart]):
				case <-stop:
					return
				}
			}
		}()
		a := Receive(t, got)
		close(stop)
		<-done
		if took, most := time.Since(start), time.Minute+time.Minute/waiter.ClockAllowance+cluster.LeaderWait; took > most {
			t.Errorf("answered after %v (%d, %v), and not within %v", took, a.Out.Code, a.Err, most)
		}
		all(false)
	})
}

// A leader whose entries do not get through is no leader to those who wait with it.
func TestNothingAppliedIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		if leader.Waiters.IsPartitioned() {
			t.Error("it has just applied something")
		}
		MustRelease(t, leader, "db", "a")
		time.Sleep(cluster.LeaderWait + time.Second) // with nothing to expire, the leader writes no entries
		if !leader.Waiters.IsPartitioned() || !leader.Leads() {
			t.Error("nothing was applied for too long")
		}
	})
}
