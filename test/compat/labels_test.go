//go:build linux && compat

package compat

import (
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/storage"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/plainclients"
)

// Each node in turn leads and is killed. No client may be told anything false.
func TestMixedClusterFailsOverUnderPlainClients(t *testing.T) {
	t.Parallel()
	cluster := newRedisCluster(t)
	cluster[:1].start(t, previous)
	cluster[1:].start(t, current)
	cluster.awaitReady(t)

	for _, leader := range cluster {
		leader.takeLeadership(t)
		load := cluster.startPlainClients(leader)

		group{leader}.stop(t, syscall.SIGKILL)
		load.AwaitProgress()
		report := load.Stop()

		for _, violation := range report.Violations {
			t.Errorf("%v was killed: %s", leader, violation)
		}
		if len(report.Stranded) > len(report.Errors) {
			t.Errorf("%v was killed: the locks %q are stranded after the errors %q", leader, report.Stranded, report.Errors)
		}
		group{leader}.start(t, leader.running)
		cluster.awaitReady(t)
	}
	cluster.awaitEqualHashes(t)
}

// The current release writes entries with forwarded commands, and is killed. The previous release
// must recover the leases from those entries, and send them to a node that lacks them.
func TestPreviousReleaseReplaysLabelledEntries(t *testing.T) {
	t.Parallel()
	cluster := newRedisCluster(t)
	cluster.start(t, previous)
	cluster.awaitReady(t)
	version := cluster[0].status(t).supportedBy(t, cluster[0].name)
	cluster.stop(t, syscall.SIGTERM)

	cluster.setMaxVersion(version)
	cluster.start(t, current)
	cluster.awaitReady(t)
	leader, follower, absent := cluster[0], cluster[1], cluster[2]
	group{absent}.stop(t, syscall.SIGTERM)
	leader.takeLeadership(t)

	var leases ledger
	leases.verifyAndExtend(t, group{follower}, false)
	cluster[:2].stop(t, syscall.SIGKILL)
	follower.requireForwardedEntry(t)

	cluster.start(t, previous)
	cluster.awaitReady(t)
	leases.verifyAndExtend(t, cluster, false)
	cluster.awaitEqualHashes(t)
}

// requireForwardedEntry checks that the log of a stopped node has a label that names a batch.
func (n *node) requireForwardedEntry(t *testing.T) {
	t.Helper()
	view, err := storage.OpenReadOnly(storage.Options{Dir: n.dataDir})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = view.Close() }()

	var entry raft.Log
	for index := view.LastIndex(); view.GetLog(index, &entry) == nil; index-- {
		if len(entry.Extensions) > 1 {
			return
		}
	}
	t.Fatalf("%v has no labelled entry with forwarded commands", n)
}

// newRedisCluster returns three nodes that also serve Redis clients.
func newRedisCluster(t *testing.T) group {
	cluster := newCluster(t, 3)
	for i, address := range harness.FreeAddresses(len(cluster)) {
		cluster[i].redisAddress = address
		cluster[i].flags = append(cluster[i].flags, "--redis-listen", address)
	}
	return cluster
}

// startPlainClients starts clients on all nodes but the leader, and waits until they are busy.
func (g group) startPlainClients(leader *node) *plainclients.Load {
	var followers []plainclients.Node
	for _, n := range g {
		if n != leader {
			followers = append(followers, plainclients.Node{HTTP: n.address, Redis: n.redisAddress})
		}
	}
	load := plainclients.Start(leader.name, followers...)
	load.AwaitProgress()
	return load
}
