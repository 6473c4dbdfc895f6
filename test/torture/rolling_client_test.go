//go:build linux && torture

package torture

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var rollingMinutes = flag.Float64("torture.rolling", 0, "minutes of rolling restarts under the Go client (at least 12 s and two rounds)")

// The Go client keeps its leases through restarts of all nodes: none is lost, none overlaps
// another, and no write is rejected. Failures during an outage that the probe also saw are printed
// and excused.
func TestClientHoldsThroughRollingRestarts(t *testing.T) {
	r := newTestRun(t)
	g := startGoClients(r)
	begin := time.Now()
	restarts, ofLeader := 0, 0
	pace := rand.New(rand.NewPCG(r.seed, 1<<41))
	least := max(longTTL, time.Duration(*rollingMinutes*float64(time.Minute)))
	for round := 0; round < 2 || time.Since(begin) < least || (g.needsMoreTime() || ofLeader == 0) && time.Since(begin) < least+2*time.Minute; round++ {
		for _, n := range r.restartOrder(round) {
			if r.c.leader() == n {
				ofLeader++
			}
			r.restart(n)
			restarts++
			if round%2 == 1 { // pause as an operator would; even rounds have no pauses
				time.Sleep(time.Duration(pace.IntN(800)) * time.Millisecond)
			}
		}
	}
	g.stop()
	g.check()
	if ofLeader == 0 {
		t.Error("insufficient coverage: no leader was restarted")
	}
	for _, w := range r.c.unexpected {
		t.Error(w)
	}
	fmt.Printf("rolling restart of the nodes under the Go client: %d restarts, %d of them of the leader, in %v\n%s\n",
		restarts, ofLeader, time.Since(begin).Round(100*time.Millisecond), g)
}

// restartOrder returns the nodes with the leader first in even rounds, and last in odd rounds.
func (r *testRun) restartOrder(round int) []*node {
	nodes := slices.Clone(r.c.nodes)
	leader := r.c.leader()
	slices.SortStableFunc(nodes, func(a, b *node) int {
		switch {
		case a == b || a != leader && b != leader:
			return 0
		case (a == leader) == (round%2 == 0):
			return -1
		}
		return 1
	})
	return nodes
}

// restart stops a node gracefully, starts it again, and waits until it is ready.
func (r *testRun) restart(n *node) {
	r.t.Helper()
	if err := n.stop(startTimeout); err != nil {
		r.t.Fatal(err)
	}
	if err := n.start(); err != nil {
		r.t.Fatal(err)
	}
	if err := n.awaitReady(startTimeout); err != nil {
		r.t.Fatal(err)
	}
	r.history.note(n.name, "ready again")
}
