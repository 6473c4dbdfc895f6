//go:build linux && compat

package compat

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// Between zones, writes overlap only while the followers respond promptly. The disks of the previous
// release are slow from time to time, and during the first step the quorum depends on such a disk.
//
// Each restart ends with a leadership transfer under load, so the releases take over from each other.
func TestRollingUpgradeAndRollbackBetweenZones(t *testing.T) {
	if reason := harness.CannotTrace(); reason != "" {
		prereq.Missing(t, reason)
	}
	nodes := newDistantCluster(t, 2*time.Millisecond)
	for _, n := range nodes {
		n.wrapPrevious = append(harness.TraceSyncs(os.DevNull, "delay_enter=50ms:when=20+20"), "--seccomp-bpf")
	}
	nodes.start(t, previous)
	nodes.awaitReady(t)
	nodes.holdVersion(t)
	load := startLoad(t, nodes)

	var leases ledger
	for _, step := range []restart{
		{node: 0, stop: syscall.SIGTERM, release: current},
		{node: 1, stop: syscall.SIGKILL, release: current},
		{node: 2, stop: syscall.SIGTERM, release: current},
		{node: 2, stop: syscall.SIGKILL, release: previous},
	} {
		nodes.restart(t, step)
		leases.acquireAtIntervals(t, nodes, time.Millisecond)
		load.awaitProgress(t)
	}

	load.stop()
	nodes.awaitEqualHashes(t)
	leases.checkHolders(t, nodes)
}
