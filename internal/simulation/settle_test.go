package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// How soon after the last fault the cluster must serve writes (L2).
const recovery = 10 * time.Second

// settle heals all faults, restarts all machines, and checks that the cluster recovers (L2).
func (w *world) settle() {
	w.net.heal()
	for _, m := range w.machines {
		l, d := m.current()
		l.unfreeze()
		d.change(func() { d.slow, d.hangs, d.broken, d.full = 0, false, false, false })
		w.revive(m)
	}
	w.note("all faults healed")
	start := time.Now()
	for _, m := range w.machines {
		w.awaitWrite(m, start)
	}
	last := w.oracle.lastIndex()
	for _, m := range w.machines {
		w.awaitEntry(m, last, start)
	}
	if faults := int64(w.count.get("faults")); w.settledFaults.Swap(faults) < faults {
		w.judged("L2", "recoveries")
	}
}

// awaitWrite waits until a write through m succeeds.
func (w *world) awaitWrite(m *machine, start time.Time) {
	l, _ := m.current()
	// A node that has just joined gets more time, to catch up.
	for bound := 2 * recovery; ; time.Sleep(100 * time.Millisecond) {
		if !l.isDead() && l.running() != nil && w.canWrite(l.running()) {
			return
		}
		if l.isDead() {
			w.revive(m)
			l, _ = m.current()
		}
		if time.Since(start) > recovery && !w.anyCanWrite() {
			w.violated("L2", "nothing can be written %v after the last fault", time.Since(start))
			return
		}
		if time.Since(start) > bound {
			w.violated("L2", "%s does not serve %v after the last fault", m.name, time.Since(start))
			return
		}
	}
}

// awaitEntry waits until m has applied the entry last. A follower can forward writes without having
// done so.
func (w *world) awaitEntry(m *machine, last uint64, start time.Time) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		applied := w.appliedIndex(m)
		if applied >= last {
			return
		}
		if time.Since(start) > 3*recovery {
			w.violated("L2", "%s has applied entry %d, not %d, %v after the last fault", m.name, applied, last, time.Since(start))
			return
		}
	}
}

// appliedIndex returns the last entry that m has applied, or 0 if it does not serve.
func (w *world) appliedIndex(m *machine) (applied uint64) {
	if n := w.serving(m); n != nil {
		n.ReadStale(func(_ *locktable.Table, index uint64, _ time.Duration) { applied = index })
	}
	return applied
}

func (w *world) anyCanWrite() bool {
	for _, m := range w.machines {
		if n := w.serving(m); n != nil && w.canWrite(n) {
			return true
		}
	}
	return false
}

// canWrite reports whether a write through n succeeds within 6 s.
func (w *world) canWrite(n *node.Node) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Second)
	defer cancel()
	return writeThrough(ctx, n)
}

// writeThrough proposes a command that changes nothing, and reports whether it was applied.
func writeThrough(ctx context.Context, n *node.Node) bool {
	o, err := n.Propose(ctx, command.FromRenewSession(&command.RenewSession{Id: fmt.Sprintf("%032d", 0)}))
	return err == nil && o.Code == locktable.NoSession
}

// finish compares the final state of every node with the oracle's (S14), and checks that the node is
// idle and healthy.
func (w *world) finish() {
	time.Sleep(30 * time.Second) // until the last leases and waits have ended
	w.settle()
	time.Sleep(2 * time.Second)
	w.checkInstallations()
	for _, m := range w.machines {
		n := w.serving(m)
		if n == nil {
			w.violated("L2", "%s does not run at the end", m.name)
			continue
		}
		w.checkFinalState(m, n)
		w.checkIdle(m, n)
		w.checkHealthy(m, n)
		w.checkClockHasConverged(m, n, 0)
	}
}

// checkFinalState compares the state of n with the oracle's. A leader whose monotonic clock drifts
// keeps writing readings, so n may need a moment to apply the last entry.
func (w *world) checkFinalState(m *machine, n *node.Node) {
	w.judged("S14", "states")
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		last, want := w.oracle.final()
		var have [32]byte
		var applied uint64
		n.ReadStale(func(t *locktable.Table, index uint64, _ time.Duration) { have, applied = t.Hash(), index })

		switch {
		case have == want:
			return
		case applied == last || time.Since(start) > 2*time.Second:
			w.violated("S14", "%s ends with a different state than the oracle: it has applied entry %d, the last is %d", m.name, applied, last)
			return
		}
	}
}
