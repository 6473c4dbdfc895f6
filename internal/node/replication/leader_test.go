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
		time.Sleep(time.Hour)
		if after := n.Status().AppliedIndex; after != before {
			t.Errorf("got %d entries while idle", after-before)
		}
		a := AcquireCmd("db", "a", 0)
		a.Ttl = int64(10 * time.Second)
		MustAcquire(t, n, a, locktable.Granted)
		before = n.Status().AppliedIndex
		time.Sleep(9500 * time.Millisecond)
		synctest.Wait()
		if ticks := n.Status().AppliedIndex - before; ticks != 9 {
			t.Errorf("got %d ticks in 9.5 s with something to expire, want one a second", ticks)
		}
	})
}

// An idle leader must notice that it was deposed, so that it forwards membership changes.
func TestIdleLeaderNoticesThatItWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		c.Isolate(c.Addrs[name], true)
		time.Sleep(3 * time.Second)
		if old.Leads() {
			t.Error("a partitioned node still considers itself the leader")
		}
		c.Isolate(c.Addrs[name], false)
		time.Sleep(3 * time.Second)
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

// Two leadership transfers in one term must not be mistaken for one that is stuck.
func TestTransferWatchdogResetsBetweenTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		state := reflect.ValueOf(leader.Raft()).Elem().FieldByName("leaderState")
		handing := (*int32)(state.FieldByName("leadershipTransferInProgress").Addr().UnsafePointer())
		for range 2 {
			atomic.StoreInt32(handing, 1)
			if _, err := leader.Propose(t.Context(), command.FromPoll(&command.Poll{})); !errors.Is(err, node.ErrUnavailable) {
				t.Errorf("got error %v", err)
			}
			time.Sleep(node.LAN.Election)
			atomic.StoreInt32(handing, 0)
			time.Sleep(2 * replication.MaxTransferDuration)
			if !leader.Leads() {
				t.Error("the node has stopped leading")
			}
		}
	})
}
