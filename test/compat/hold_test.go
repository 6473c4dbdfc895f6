//go:build linux && compat

package compat

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestRollingUpgradeWithHeldVersionRollsBack(t *testing.T) {
	t.Run("cluster", func(t *testing.T) {
		testHeldUpgrade(t, newFullCluster(t), []restart{
			{node: 0, stop: syscall.SIGTERM, release: current},
			{node: 1, stop: syscall.SIGKILL, release: current},
			{node: 2, stop: syscall.SIGTERM, release: current},
			{node: 1, stop: syscall.SIGKILL, release: current, fallsBehind: true},
			{node: 2, stop: syscall.SIGTERM, release: previous, fallsBehind: true},
			{node: 0, stop: syscall.SIGKILL, release: previous},
			{node: 1, stop: syscall.SIGTERM, release: previous},
		})
	})

	t.Run("single server", func(t *testing.T) {
		addresses := harness.FreeAddresses(2)
		server := group{newNode(t, "n1", addresses[0])}
		server.enableAllState(t, addresses[1:])

		testHeldUpgrade(t, server, []restart{
			{stop: syscall.SIGTERM, release: current},
			{stop: syscall.SIGKILL, release: previous},
			{stop: syscall.SIGKILL, release: current},
			{stop: syscall.SIGTERM, release: previous},
		})
	})
}

// testHeldUpgrade starts the nodes with the previous release, held at the lowest cluster version that
// still serves, and takes the steps under load. Then it upgrades them for good, and raises the version.
func testHeldUpgrade(t *testing.T, nodes group, steps []restart) {
	const heldVersion = command.PreviousVersion
	nodes.setMaxVersion(heldVersion)
	nodes.start(t, previous)
	nodes.awaitReady(t)
	supportedByPrevious := nodes[0].supportedVersion(t)

	load := startLoad(t, nodes)
	state := &inventory{t: t, load: load, reporter: nodes[len(nodes)-1]}
	state.checkAndExtend(nodes, nodes[0], heldVersion)
	useVersion14 := state.prepareVersion14()

	for _, step := range steps {
		n := nodes.restart(t, step)
		state.checkAndExtend(nodes, n, heldVersion)

		if step.release == current {
			n.awaitNewSnapshot(t)
			n.requireBackupRestoresWith(t, previous)
			state.requireVersion13Rules()
		}
	}
	state.use(nodes[0])

	nodes.setMaxVersion(command.Version)
	for i := range nodes {
		nodes.restart(t, restart{node: i, stop: syscall.SIGTERM, release: current})
	}
	nodes.awaitVersion(t, command.Version)
	useVersion14(nodes)
	load.awaitProgress(t)
	load.stop()
	state.tryRollbackWithoutHold(nodes, supportedByPrevious)
}

// tryRollbackWithoutHold starts the previous release on a node whose cluster has the newest version.
// That release must keep all state if it supports the version, and otherwise refuse to start.
func (s *inventory) tryRollbackWithoutHold(nodes group, supportedByPrevious int) {
	s.t.Helper()
	nodes[:1].stop(s.t, syscall.SIGTERM)
	nodes[:1].start(s.t, previous)
	if command.Version > supportedByPrevious {
		nodes[0].awaitExit(s.t, exitNewerData)
		return
	}

	nodes.awaitReady(s.t)
	nodes.awaitVersion(s.t, command.Version)
	nodes.awaitEqualHashes(s.t)
}

// supportedVersion returns the newest cluster version that the first member's release supports.
func (n *node) supportedVersion(t *testing.T) int {
	t.Helper()
	status := n.status(t)
	return status.supportedBy(t, status.Members[0].Name)
}

// holdVersion waits until the nodes have the newest cluster version that they support, holds it from
// their next start on, and returns it.
func (g group) holdVersion(t *testing.T) int {
	t.Helper()
	version := g[0].supportedVersion(t)
	g.awaitVersion(t, version)
	g.setMaxVersion(version)
	return version
}

// setMaxVersion takes effect at each node's next start.
func (g group) setMaxVersion(version int) {
	for _, n := range g {
		n.env = []string{fmt.Sprint("DOUBLEDUTCH_MAX_CLUSTER_VERSION=", version)}
	}
}

// awaitNewSnapshot waits until the load has made n write a snapshot of all its present state.
func (n *node) awaitNewSnapshot(t *testing.T) {
	t.Helper()
	index := n.status(t).Index

	eventually(t, func() error {
		if n.lastSnapshot() < index {
			return fmt.Errorf("%v has no snapshot after entry %d", n, index)
		}
		return nil
	})
}

// requireBackupRestoresWith checks that another release can restore a backup of n.
func (n *node) requireBackupRestoresWith(t *testing.T, release tree) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "locks.backup")

	mustRun(t, dir, "env", "DOUBLEDUTCH_API_KEY="+n.apiKey, n.running.binary, "backup", file, "--server", "http://"+n.address)
	mustRun(t, dir, release.binary, "restore", file, "--data-dir", filepath.Join(dir, "restored"))
}
