package simulation

import (
	"context"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// The faults in this file make nodes distant or slow, but lose nothing.

// The longest round trip for which node.WAN is meant.
const wanRoundTrip = 200 * time.Millisecond

// moveAway puts m at the given round-trip time from all other machines, until heal is called.
func (w *world) moveAway(m *machine, roundTrip time.Duration) (heal func()) {
	far := link{distance: roundTrip / 2}
	return w.impair(m, partialFault{in: far, out: far})
}

func (w *world) distantNode() {
	m, roundTrip := w.victim(), w.between(10*time.Millisecond, wanRoundTrip)
	over := w.fault("distant node", "%s, %v away", m.name, roundTrip)
	defer over()
	defer w.moveAway(m, roundTrip)()
	w.letFaultLast()
}

// setLatency makes every write to the disks of the machines take that much longer.
func setLatency(latency time.Duration, machines ...*machine) {
	for _, m := range machines {
		_, d := m.current()
		d.change(func() { d.latency = latency })
	}
}

// slowDisks slows down all disks alike, as a fault of shared storage does.
func (w *world) slowDisks() {
	latency := w.between(100*time.Millisecond, 1800*time.Millisecond)
	over := w.fault("all disks slow", "%v for each write", latency)
	defer over()
	setLatency(latency, w.machines...)
	defer setLatency(0, w.machines...)
	w.letFaultLast()
}

// acrossRegions also turns snapshots off, so that a follower must catch up through the log.
func acrossRegions(o *options) { o.timing, o.snapshotEntries = node.WAN, 1_000_000 }

// expectWriteWithin checks how long a write through the leader takes.
func (c trio) expectWriteWithin(limit time.Duration) {
	start := time.Now()
	if ok := c.canWrite(c.serving(c.leader)); !ok || time.Since(start) > limit {
		c.violated("L2", "a write has taken %v, want at most %v; it succeeded: %v", time.Since(start), limit, ok)
	}
}

// The near follower sets the pace, with one entry for each write. When it fails, the next write has
// to wait until the distant follower has all earlier ones.
func TestDistantFollowerKeepsUpUnderLoad(t *testing.T) {
	runTrioWith(t, acrossRegions, func(c trio) {
		c.moveAway(c.second, wanRoundTrip)
		const writes = 2000
		start := time.Now()
		for range writes {
			c.canWrite(c.serving(c.leader))
		}
		if perRoundTrip := writes * wanRoundTrip / time.Since(start); perRoundTrip < 80 {
			t.Errorf("the load is too low to test anything: %d entries in a round trip", perRoundTrip)
		}
		c.crash(c.first)
		c.expectWriteWithin(3 * wanRoundTrip)
		c.expectNoElection()
	})
}

// A request with as many of these entries as Raft allows would take twice as long as its timeout.
func TestFollowerCatchesUpOnThinLink(t *testing.T) {
	const entries, size, bandwidth = 600, 1000, 125_000
	runTrioWith(t, acrossRegions, func(c trio) {
		c.crash(c.second)
		for range entries {
			if err := writeBytes(context.Background(), c.serving(c.leader), size); err != nil {
				t.Error(err)
				return
			}
		}
		c.impair(c.second, partialFault{in: link{entryBandwidth: bandwidth}})
		c.revive(c.second)
		time.Sleep(2 * entries * size * time.Second / bandwidth)
		c.crash(c.first)
		c.expectWriteWithin(time.Second)
	})
}

// Such a follower regularly reaches an index that it once aimed for, but is further behind each time.
func TestFollowerThatCannotKeepUpStaysUnready(t *testing.T) {
	runTrio(t, func(c trio) {
		l, _ := c.second.current()
		l.applyDelay.Store(int64(time.Second))
		for start := time.Now(); time.Since(start) < time.Minute && !c.hasFailed(); time.Sleep(250 * time.Millisecond) {
			c.canWrite(c.serving(c.leader))
			if time.Since(start) > 25*time.Second {
				c.expectProblem(c.second, "has fallen behind")
			}
		}
		l.applyDelay.Store(0)
		time.Sleep(2 * time.Second)
		c.expectService(c.second)
	})
}

// Each node checks its disk twice a second, so the leader can notice the slowdown first. The
// scenario is repeated with the first slow write at different times between two checks.
func TestLeaderStaysWhenAllDisksSlowDownTogether(t *testing.T) {
	const latency = 1500 * time.Millisecond
	for offset := time.Duration(0); offset < 500*time.Millisecond; offset += 125 * time.Millisecond {
		runTrio(t, func(c trio) {
			time.Sleep(offset)
			setLatency(latency, c.machines...)
			start, first := time.Now(), c.oracle.lastIndex()
			for range 5 {
				c.expectWriteWithin(2*latency + 100*time.Millisecond) // it can follow a wall clock reading
			}
			entries := time.Duration(c.oracle.lastIndex() - first)
			if each := time.Since(start) / entries; each > latency+100*time.Millisecond {
				c.violated("L2", "each entry has taken %v, although a sync takes %v", each, latency)
			}
			c.expectNoElection()
		})
	}
}

func TestSlowLeaderHandsOverAfterFollowersWereBrieflySlow(t *testing.T) {
	runTrio(t, func(c trio) {
		setLatency(400*time.Millisecond, c.first, c.second)
		for range 16 {
			c.canWrite(c.serving(c.leader))
		}
		setLatency(0, c.first, c.second)
		time.Sleep(2 * time.Second)
		c.expectNoElection()

		setLatency(3*time.Second, c.leader)
		c.canWrite(c.serving(c.first))
		time.Sleep(partialRecovery)
		c.expectService(c.first, c.second)
	})
}
