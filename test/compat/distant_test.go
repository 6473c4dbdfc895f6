//go:build linux && compat

package compat

import (
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/delay"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// roundTrip is long enough for writes to overlap.
const roundTrip = 20 * time.Millisecond

// Each restarted node becomes the leader, so each release leads the other while their writes overlap.
func TestRollingUpgradeAndRollbackAtADistance(t *testing.T) {
	nodes := newDistantCluster(t, roundTrip)
	nodes.start(t, previous)
	nodes.awaitReady(t)
	heldVersion := nodes.holdVersion(t)
	load := startLoad(t, nodes)

	var leases ledger
	for _, step := range []restart{
		{node: 0, stop: syscall.SIGTERM, release: current},
		{node: 1, stop: syscall.SIGKILL, release: current},
		{node: 2, stop: syscall.SIGTERM, release: current},
		{node: 2, stop: syscall.SIGKILL, release: previous},
	} {
		leader := nodes.restart(t, step)
		eventually(t, func() error { return leases.acquireOverlapping(t, nodes, leader) })
		nodes.awaitVersion(t, heldVersion)
	}

	load.awaitProgress(t)
	load.stop()
	nodes.awaitEqualHashes(t)
	leases.checkHolders(t, nodes)
}

// checkHolders checks that each node knows the leases that are held.
func (l *ledger) checkHolders(t *testing.T, nodes group) {
	t.Helper()
	for _, n := range nodes {
		found := n.holders(t)
		for _, want := range l.held {
			if got := found[want.name]; len(got) != 1 || got[0].FencingToken != want.fencingToken {
				t.Fatalf("%v: lock %s has the holders %+v, want the fencing token %d", n, want.name, got, want.fencingToken)
			}
		}
	}
}

// newDistantCluster returns three nodes with mutual TLS, each behind a delay.
func newDistantCluster(t *testing.T, roundTrip time.Duration) group {
	addresses := harness.FreeAddresses(6)
	clients, backends := addresses[:3], addresses[3:]
	var fronts []string
	for _, backend := range backends {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		go delay.Serve(l, backend, roundTrip)
		fronts = append(fronts, l.Addr().String())
	}

	certs := filepath.Join(t.TempDir(), "certs")
	mustRun(t, previous.root, previous.binary, "cluster", "certs", certs, "n1", "n2", "n3")
	nodes := newClusterBehind(t, clients, backends, fronts)
	for _, n := range nodes {
		own := filepath.Join(certs, n.name)
		n.flags = append(n.flags, "--cluster-cert", own+".pem", "--cluster-key", own+"-key.pem", "--cluster-ca", filepath.Join(certs, "ca.pem"))
	}
	return nodes
}

// acquireOverlapping acquires new locks through all nodes, at intervals that are a fraction of a round trip.
// It returns an error unless the leader has committed clearly more than one entry per round trip.
func (l *ledger) acquireOverlapping(t *testing.T, nodes group, leader *node) error {
	t.Helper()
	before, start := leader.status(t).Index, time.Now()
	l.acquireAtIntervals(t, nodes, roundTrip/8)

	entries, roundTrips := leader.status(t).Index-before, uint64(time.Since(start)/roundTrip)
	if entries < 2*roundTrips {
		return fmt.Errorf("%v has applied %d entries in %d round trips", leader, entries, roundTrips)
	}
	return nil
}

// acquireAtIntervals acquires new locks through all nodes. No request waits for the one before it.
func (l *ledger) acquireAtIntervals(t *testing.T, nodes group, interval time.Duration) {
	t.Helper()
	batch := make([]lease, 200)
	var requests sync.WaitGroup
	for i := range batch {
		batch[i] = lease{name: fmt.Sprint("distant-", len(l.held)+i), lockKey: harness.NewKey()}
		requests.Go(func() {
			if err := nodes[i%len(nodes)].acquire(&batch[i]); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(interval)
	}
	requests.Wait()
	if t.Failed() {
		t.FailNow()
	}
	l.held = append(l.held, batch...)
}
