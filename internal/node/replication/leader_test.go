package replication_test

import (
	"errors"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

func TestAnIdleNodeWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		before := n.Status().AppliedIndex
		time.Sleep(time.Hour) // virtual
		if after := n.Status().AppliedIndex; after != before {
			t.Errorf("%d entries while idle", after-before)
		}
		a := AcquireCmd("db", "a", 0)
		a.Ttl = int64(10 * time.Second)
		MustAcquire(t, n, a, locktable.Granted)
		before = n.Status().AppliedIndex
		time.Sleep(9500 * time.Millisecond) // virtual
		synctest.Wait()
		if ticks := n.Status().AppliedIndex - before; ticks != 9 {
			t.Errorf("%d ticks in 9.5 s with something to expire, want one a second", ticks)
		}
	})
}

// A leader to whom nobody brings anything notices, too, that it does not lead any more: a change of membership asked of it must
// go to the one who does.
func TestIdleLeaderNoticesThatItWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		c.Isolate(c.Addrs[name], true)
		time.Sleep(3 * time.Second) // virtual
		if old.Leads() {
			t.Error("it was cut off and thinks that it leads")
		}
		c.Isolate(c.Addrs[name], false)
		time.Sleep(3 * time.Second) // virtual
		var victim string
		for other, n := range c.Nodes {
			if n != old && !n.Leads() {
				victim = other
			}
		}
		if err := old.Remove(victim); err != nil {
			t.Errorf("remove %s: %v", victim, err)
		}
	})
}

// Two hand-overs in one term, during which raft takes no command, are not one that never ends.
func TestHandOversAreCountedApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		state := reflect.ValueOf(leader.Raft()).Elem().FieldByName("leaderState")
		handing := (*int32)(state.FieldByName("leadershipTransferInProgress").Addr().UnsafePointer())
		for range 2 {
			atomic.StoreInt32(handing, 1)
			if _, err := leader.Propose(t.Context(), command.FromPoll(&command.Poll{})); !errors.Is(err, node.ErrUnavailable) {
				t.Errorf("error %v", err)
			}
			time.Sleep(node.LAN.Election) // virtual
			atomic.StoreInt32(handing, 0)
			time.Sleep(2 * replication.MaxTransferDuration) // virtual
			if !leader.Leads() {
				t.Error("it does not lead on")
			}
		}
	})
}
