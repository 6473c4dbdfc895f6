package simulation

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// firstDay is when a simulation starts. Before 2026, readings would not raise the fencing tokens, and
// the cluster's wall clock would never go back.
var firstDay = time.Date(2035, 1, 1, 0, 0, 0, 0, time.UTC)

const year = 365 * 24 * time.Hour

// clockSteps are the amounts by which a random fault moves a wall clock. The last goes back to before
// 2026.
var clockSteps = []time.Duration{2 * time.Hour, -2 * time.Hour, 3 * year, -3 * year, -30 * year}

// clockFaults is the state of the faults that move wall clocks.
type clockFaults struct {
	minorityIsWrong  atomic.Bool // a second such fault could make it a majority
	majorityHasMoved atomic.Bool
}

// wrongClocks moves the wall clocks of a minority, which often includes the leader.
func (w *world) wrongClocks() {
	if w.clockFaults.minorityIsWrong.Swap(true) {
		return
	}
	defer w.clockFaults.minorityIsWrong.Store(false)

	victims := w.some(w.minority())
	victims[0] = w.victim()
	step := clockSteps[w.intN(len(clockSteps))]
	over := w.fault("wrong clocks", "%s and up to %d others, by %v", victims[0].name, len(victims)-1, step)
	defer over()

	stepClocks(victims, step)
	w.letFaultLast()
	stepClocks(victims, 0)
}

func stepClocks(machines []*machine, step time.Duration) {
	for _, m := range machines {
		m.clockStep.Store(int64(step))
	}
}

// waitForClockOf returns how long a new leader may wait for the clock of a silent machine. It does so
// only if the other machines' clocks disagree by 500 ms, including the time that their samples take.
func (w *world) waitForClockOf(silent *machine) time.Duration {
	var clocks []time.Time
	for _, m := range w.machines {
		if m != silent {
			running, _ := m.current()
			clocks = append(clocks, running.wallClock())
		}
	}

	spread := slices.MaxFunc(clocks, time.Time.Compare).Sub(slices.MinFunc(clocks, time.Time.Compare))
	if spread < 400*time.Millisecond {
		return 0
	}
	return time.Second
}

// checkMinorityHasNotMovedClock checks the wall clock of table after an entry. Outages and drift
// explain errors of minutes, and every fault moves a clock by hours.
func (w *world) checkMinorityHasNotMovedClock(table *locktable.Table, index uint64) {
	wall, known := table.Calendar(table.Now())
	if !known || w.clockFaults.majorityHasMoved.Load() {
		return
	}
	if ahead := time.Until(time.Unix(0, wall)); ahead.Abs() > time.Hour {
		w.violated("the rules for the wall clock", "after entry %d, it is %v ahead, although a majority's clocks are right", index, ahead)
	}
}

// checkClockHasConverged checks that the cluster's wall clock, as n reads it, is near a majority's
// clocks, which have been moved by step.
func (w *world) checkClockHasConverged(m *machine, n *node.Node, step time.Duration) {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	var ahead time.Duration
	err := n.Read(ctx, func(table *locktable.Table, now locktable.Time) {
		wall, _ := table.Calendar(now)
		ahead = time.Until(time.Unix(0, wall)) - step
	})

	// What a fast leader has gained may still be waiting for its step back.
	const slack = maxWallClockError + time.Second
	gained := time.Since(w.started) / 1e6 * time.Duration(w.opts.drift)
	if err != nil || ahead < -slack || ahead > slack+gained {
		w.violated("the rules for the wall clock", "%s reads it as %v ahead of a majority's clocks, with the error %v", m.name, ahead, err)
	}
}

// A majority's clocks are wrong for a while, and are then corrected. The cluster's wall clock follows
// both times, and repeats no run (T2). After the small steps, it passes the same scheduled times twice.
func TestWallClockFollowsAMajorityBothWays(t *testing.T) {
	steps := []time.Duration{-25 * time.Second, 25 * time.Second, 2 * time.Hour, -2 * time.Hour, 3 * year, -3 * year}
	if testing.Short() {
		steps = steps[:1]
	}

	for i, step := range steps {
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			t.Parallel()
			exact := func(o *options) {
				o.drift = 0
				o.lossy = 0
				o.brokenForwards = 0
			}
			for _, violation := range scenarioWith(t, uint64(i+1), exact, func(w *world) { w.moveMajorityAndBack(step) }) {
				t.Error(violation)
			}
		})
	}
}

func (w *world) moveMajorityAndBack(step time.Duration) {
	const (
		rightFor = 15 * time.Second
		wrongFor = 30 * time.Second // longer than the cluster has run, which is the delay of a step back
		settleIn = wrongFor + 5*time.Second
	)
	w.clockFaults.majorityHasMoved.Store(true)
	w.end = time.Now().Add(rightFor + wrongFor + settleIn + 20*time.Second)

	var jobs schedules
	var users sync.WaitGroup
	jobs.begin(w, &users)
	time.Sleep(rightFor)

	majority := w.some(w.minority() + 1)
	stepClocks(majority, step)
	time.Sleep(wrongFor)
	w.checkClockHasConverged(majority[0], w.serving(majority[0]), step)

	stepClocks(majority, 0)
	time.Sleep(settleIn)
	w.checkClockHasConverged(majority[0], w.serving(majority[0]), 0)

	users.Wait()
	jobs.verify(w)
	if done := w.count.get("scheduled runs done"); done < 3 {
		w.violated("the rules for coverage", "only %d runs have succeeded", done)
	}
}

func TestIdleClusterIsSilentDespiteAWrongClock(t *testing.T) {
	violations := scenarioWith(t, 1, func(o *options) { o.drift = 0 }, func(w *world) {
		stepClocks([]*machine{w.leader()}, 3*year)
		time.Sleep(5 * time.Second) // the majority is another one now, and its clocks differ by seconds

		last := w.oracle.lastIndex()
		time.Sleep(20 * time.Second)
		if written := w.oracle.lastIndex() - last; written > 0 {
			w.violated("the rules for the wall clock", "an idle cluster has written %d entries", written)
		}
	})
	for _, violation := range violations {
		t.Error(violation)
	}
}

// All machines lose their disks, and form a new cluster. Its fencing tokens exceed the old one's (S3).
func TestFencingTokensSpanTheLossOfAllDisks(t *testing.T) {
	length := time.Minute
	if testing.Short() {
		length = 3 * time.Second
	}

	defer ignoreStuckTransfer(t)
	synctest.Test(t, func(t *testing.T) {
		var lastToken uint64
		for seed := uint64(1); seed <= 2; seed++ {
			o := optionsOf(seed, length)
			if testing.Short() {
				o = faultlessOptionsOf(seed, length)
			}

			w := newWorld(t, o)
			w.oracle.lastToken = lastToken
			w.simulate()
			w.report(t)
			if w.oracle.lastToken == lastToken {
				t.Fatal("the cluster has granted nothing")
			}
			lastToken = w.oracle.lastToken
		}
	})
}
