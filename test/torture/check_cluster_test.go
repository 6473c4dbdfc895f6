//go:build linux && torture

package torture

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	member "github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// This file has the checks that look at the nodes instead of the history.

// recoveryLimit is how soon after the last fault the cluster must grant locks again (L2).
const recoveryLimit = 10 * time.Second

// checkRecovery (L2) checks that the cluster grants a lock within recoveryLimit. It then checks that
// each node becomes ready, and grants one too. Stalls of the machine do not count.
func (r *testRun) checkRecovery() {
	r.history.note("", "all faults undone")
	watch := stall.Start()
	took, err := r.awaitGrant(r.c.nodes, recoveryLimit)
	switch {
	case err == nil:
		r.judged[recoveries]++
	case r.c.hasCrashed(): // L2 holds only while the nodes are running
		r.t.Errorf("the cluster did not recover after a crash: %v", err)
	default:
		r.t.Error(violation("L2", "%v", err))
	}

	for _, n := range r.c.nodes {
		err := n.awaitReady(startTimeout)
		if err == nil {
			_, err = r.awaitGrant([]*node{n}, recoveryLimit)
		}
		if err != nil {
			r.t.Errorf("%s did not recover: %v", n.name, err)
			return
		}
	}
	fmt.Printf("recovered %.2fs after the last fault, and on all nodes after %.2fs, plus stalls of %.2fs\n",
		took.Seconds(), watch.Running().Seconds(), watch.Stalled().Seconds())
}

// awaitGrant retries an acquire at all the nodes at once, so that a node that hangs does not delay
// the others. It returns the time until the first grant, or an error if that exceeds limit.
func (r *testRun) awaitGrant(nodes []*node, limit time.Duration) (time.Duration, error) {
	watch := stall.Start()
	var firstGrant atomic.Pointer[time.Duration]
	last := make([]*op, len(nodes))
	var group sync.WaitGroup
	for i, n := range nodes {
		group.Go(func() {
			id := fmt.Sprintf("recovery-%s-%d", n.name, r.history.now()) // owners must be unique
			w := &worker{clients: r.clients, id: id, rand: rand.New(rand.NewPCG(r.seed, uint64(n.index)))}
			for {
				h := w.newLease("recovery-"+n.name, time.Second, nil)
				o := w.op(acquire, h)
				o.Node, o.Wait = n.name, 2
				last[i] = w.do(r.t.Context(), o)
				if o.outcome() == done {
					firstGrant.CompareAndSwap(nil, new(watch.Running()))
					w.release(h)
				}
				if firstGrant.Load() != nil || watch.Running() > limit {
					return
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	group.Wait()

	took := firstGrant.Load()
	if took == nil || *took > limit {
		return 0, fmt.Errorf("no lock was granted within %v, plus stalls of %v; the last attempts were %v", limit, watch.Stalled(), last)
	}
	return *took, nil
}

// checkConvergence (S14) checks that all nodes have the same state once all leases have expired.
func (r *testRun) checkConvergence() {
	var states []nodeState
	err := eventually(40*time.Second, func() error {
		states = nil
		for range 2 { // two equal rounds show that nothing is in flight
			for _, n := range r.c.nodes {
				v, err := n.view("?state_hash=true")
				if err != nil {
					return err
				}
				states = append(states, v.State)
			}
		}
		for _, state := range states[1:] {
			if state != states[0] {
				return errNotYet
			}
		}
		return nil
	})

	switch {
	case err == nil:
		r.judged[comparedStates] += len(r.c.nodes)
	case haveDiverged(states):
		r.t.Error(violation("S14", "the nodes have different states after the same entry: %+v", states))
	default:
		r.t.Errorf("the nodes did not reach one state: %v: %+v", err, states)
	}
}

// haveDiverged reports whether two of the states differ although they follow the same entry.
func haveDiverged(states []nodeState) bool {
	hashes := map[uint64]string{}
	for _, state := range states {
		if other, isKnown := hashes[state.Index]; isKnown && other != state.SHA256 {
			return true
		}
		hashes[state.Index] = state.SHA256
	}
	return false
}

// checkDisks (S7) stops all nodes gracefully, and checks that each node's data directory yields the
// state that the cluster had.
func (r *testRun) checkDisks() {
	v, err := r.awaitIdle()
	if err != nil {
		r.t.Error(err)
		return
	}

	// The leader stops last, because a successor would change the state with its first reading.
	isLeader := func(n *node) bool { return n.name == v.Leader }
	stopOrder := slices.DeleteFunc(slices.Clone(r.c.nodes), isLeader)
	if leader := slices.IndexFunc(r.c.nodes, isLeader); leader >= 0 {
		stopOrder = append(stopOrder, r.c.nodes[leader])
	}
	for _, n := range stopOrder {
		if err := n.stop(startTimeout); err != nil {
			r.t.Error(err)
		}
	}
	for _, n := range r.c.nodes {
		image, err := member.ReadDir(filepath.Join(n.data, "data"), nil, "")
		if err != nil {
			r.t.Errorf("the disk of %s cannot be read: %v", n.name, err)
			continue
		}
		r.judged[comparedDisks]++
		if got := fmt.Sprintf("%x", image.Hash()); got != v.State.SHA256 || image.Header().Index < v.State.Index {
			r.t.Error(violation("S7", "the disk of %s yields state %s at entry %d, want %s at entry %d",
				n.name, got, image.Header().Index, v.State.SHA256, v.State.Index))
		}
	}
}

// awaitIdle waits until the Raft log stops growing, and returns the state at that point. While any
// lease can expire, the leader appends a clock tick every second.
func (r *testRun) awaitIdle() (v view, err error) {
	index, since := uint64(0), time.Now()
	err = eventually(time.Minute, func() error {
		time.Sleep(500 * time.Millisecond) // hashing the lock table blocks the node
		if v, err = r.c.nodes[0].view("?state_hash=true"); err != nil {
			return err
		}
		if v.State.Index != index {
			index, since = v.State.Index, time.Now()
		}
		if time.Since(since) < 3*time.Second {
			return errNotYet
		}
		return nil
	})
	return v, err
}

// checkLog (S14) returns the failures that the server log of a node shows.
func checkLog(name, log string) (wrong []string) {
	for _, bad := range []string{"panic: ", "\nfatal error: ", "DATA RACE", "handler panicked", "with an internal error"} {
		if strings.Contains(log, bad) {
			wrong = append(wrong, fmt.Sprintf("the log of %s contains %q", name, bad))
		}
	}
	if strings.Contains(log, "the nodes disagree") {
		wrong = append(wrong, violation("S14", "%s has logged that the nodes disagree", name))
	}
	return wrong
}
