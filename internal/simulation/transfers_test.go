package simulation

import (
	"context"
	"sync"
	"testing"
	"time"
)

// Between zones, a leader sends its entries through pipelines, even while it transfers leadership.
// Raft gives a transfer up at the first error of its target's pipeline.

func betweenZones(o *options) { o.layout = zones }

// keepWriting sends a write through each node every millisecond, until stop is called.
func (c trio) keepWriting() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	for _, m := range c.machines {
		n := c.serving(m)
		writers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				writers.Go(func() { writeThrough(ctx, n) })
			}
		})
	}
	time.Sleep(10 * zones.roundTrip)

	return func() {
		cancel()
		writers.Wait()
	}
}

func TestBusyLeaderTransfersLeadershipBetweenZones(t *testing.T) {
	runTrioWith(t, betweenZones, func(c trio) {
		from := c.leader
		for _, to := range []*machine{c.first, c.second, c.leader} {
			overlapsBefore := c.count.get("overlapping entries")
			stop := c.keepWriting()
			err := c.serving(from).Transfer(to.name)
			stop()

			if err != nil || !c.canWrite(c.serving(from)) || !c.serving(to).Leads() {
				t.Errorf("%s does not lead after a transfer from %s: %v", to.name, from.name, err)
			}
			if c.count.get("overlapping entries") == overlapsBefore {
				t.Errorf("%s has overlapped no entries before its transfer", from.name)
			}
			from = to
			time.Sleep(5 * time.Second) // until the new leader has measured its distances
		}
	})
}

// The break comes a little later in each run, so that it hits each step of the transfer.
func TestTransferWhoseConnectionBreaksCanBeRepeated(t *testing.T) {
	failures := 0
	for offset := time.Duration(0); offset < 5*zones.roundTrip; offset += zones.roundTrip / 2 {
		runTrioWith(t, betweenZones, func(c trio) {
			stop := c.keepWriting()
			var breaking sync.WaitGroup
			breaking.Go(func() {
				time.Sleep(offset)
				c.net.set(c.leader.addr, c.first.addr, link{cut: true, refused: true})
				time.Sleep(zones.roundTrip)
				c.restoreLink(c.leader, c.first)
			})
			if c.serving(c.leader).Transfer(c.first.name) != nil {
				failures++
			}
			breaking.Wait()
			stop()

			if !c.canWrite(c.serving(c.second)) {
				t.Errorf("break after %v: the cluster accepts no write", offset)
			}
			time.Sleep(20 * time.Second) // a target that has failed is spared for a while
			if err := c.serving(c.second).Transfer(c.first.name); err != nil {
				t.Errorf("break after %v: the second transfer has failed: %v", offset, err)
			}
		})
	}

	if failures == 0 {
		t.Error("no break has hit a transfer")
	}
}
