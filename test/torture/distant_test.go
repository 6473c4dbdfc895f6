//go:build linux && torture

package torture

import (
	"cmp"
	"fmt"
	"net/http"
	"testing"
	"time"
)

// TestDistantCluster runs the workloads on nodes that are so far apart that their writes overlap. TCP loses
// packets between all nodes, each node takes over leadership, and then the leader is killed. For all kinds
// of faults, run TestTorture with -torture.distance.
func TestDistantCluster(t *testing.T) {
	roundTrip := cmp.Or(*distance, 30*time.Millisecond)
	r := newDistantTestRun(t, roundTrip)
	load := startLoad(r.clients, smallSize, r.seed)
	redis := startRedis(r)
	r.awaitOverlap(roundTrip)

	r.losePeerPackets(2 * time.Second)
	r.checkRecovery()
	r.awaitOverlap(roundTrip)

	for _, n := range r.c.nodes {
		r.transferLeadership(n)
		r.awaitOverlap(roundTrip)
	}

	r.crashLeader()
	r.checkRecovery()
	r.awaitOverlap(roundTrip)

	load.stop()
	redis.stop()
	r.checkConvergence()
	r.checkDisks()
	lin, _ := r.checkAll(load)
	fmt.Printf("distant cluster: %s\n%s\n%s\n", measureCoverage(r.history, load), lin, redis)
}

// Below this round trip, the rate of entries depends more on the machine than on their overlap.
const minCountedRoundTrip = 10 * time.Millisecond

// awaitOverlap waits until the cluster commits clearly more than one entry per round trip. If that
// round trip is short, it only gives a new leader time to measure its distances, and to work at them.
func (r *testRun) awaitOverlap(roundTrip time.Duration) {
	r.t.Helper()
	if roundTrip < minCountedRoundTrip {
		time.Sleep(3 * time.Second)
		return
	}

	var progress struct {
		Index uint64 `json:"applied_index"`
	}
	err := eventually(startTimeout, func() error {
		leader, start := r.c.leader(), time.Now()
		if leader == nil || leader.get("/v1/cluster", &progress) != nil {
			return errNotYet
		}
		before := progress.Index
		time.Sleep(10 * roundTrip)
		if err := leader.get("/v1/cluster", &progress); err != nil {
			return err
		}

		entries, roundTrips := progress.Index-before, uint64(time.Since(start)/roundTrip)
		if entries < 2*roundTrips {
			return fmt.Errorf("%s has applied %d entries in %d round trips", leader.name, entries, roundTrips)
		}
		return nil
	})
	if err != nil {
		r.t.Fatalf("the entries do not overlap: %v", err)
	}
}

// transferLeadership makes n the leader.
func (r *testRun) transferLeadership(n *node) {
	r.t.Helper()
	err := eventually(startTimeout, func() error {
		err := n.call(http.MethodPost, "/v1/cluster/transfer", fmt.Sprintf(`{"to":%q}`, n.name), nil)
		if r.c.leader() != n {
			return cmp.Or(err, errNotYet)
		}
		return nil
	})
	if err != nil {
		r.t.Fatalf("%s does not lead after a transfer: %v", n.name, err)
	}
}

// losePeerPackets drops some of the packets between all nodes for the given time.
func (r *testRun) losePeerPackets(duration time.Duration) {
	r.t.Helper()
	var links []link
	for _, from := range r.c.nodes {
		r.history.impaired(from.name, "loses packets", true)
		defer r.history.impaired(from.name, "loses packets, recovered", false)
		for _, to := range r.c.nodes {
			if from != to {
				links = append(links, link{from.index, to.index})
			}
		}
	}

	end, err := r.net.disturb(disturbance{links: links, kind: lose})
	if err != nil {
		r.t.Fatal(err)
	}
	time.Sleep(duration)
	if affected, err := end(); affected == 0 || err != nil {
		r.t.Fatalf("the loss has affected %d packets: %v", affected, err)
	}
}

// crashLeader kills the leader, and starts it again.
func (r *testRun) crashLeader() {
	r.t.Helper()
	leader := r.c.leader()
	if leader == nil {
		r.t.Fatal("the cluster has no leader")
	}

	r.history.impaired(leader.name, "killed", true)
	leader.kill()
	if err := leader.start(); err != nil {
		r.t.Fatal(err)
	}
	if err := leader.awaitReady(startTimeout); err != nil {
		r.t.Fatal(err)
	}
	r.history.impaired(leader.name, "killed, recovered", false)
}
