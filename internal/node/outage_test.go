package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestOnlyThePartitionedNodeHasAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, old := c.Leader()
		others, start := c.Followers(), time.Now()
		c.Isolate(old.Addr(), true)
		for ; time.Since(start) < 8*time.Second; time.Sleep(50 * time.Millisecond) {
			if !others[0].OutageStart().IsZero() || !others[1].OutageStart().IsZero() {
				t.Fatal("an election counts as an outage")
			}
			if time.Since(start) < 5*time.Second && !old.OutageStart().IsZero() {
				t.Fatalf("got an outage after only %v", time.Since(start))
			}
		}
		if got := old.OutageStart().Sub(start); got <= 0 || got > 2*time.Second {
			t.Errorf("the outage starts %v after the partition, want when the leader stepped down", got)
		}
		c.Isolate(old.Addr(), false)
		time.Sleep(15 * time.Second)
		if !old.OutageStart().IsZero() {
			t.Error("the outage outlasts the partition")
		}
	})
}
