//go:build linux && compat

package compat

import (
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// The first build of cluster version 10, which is too old for a rolling upgrade.
const (
	olderRevision = "d4e3845d"
	olderVersion  = 10
)

func TestStoppedUpgradeFromVersion10(t *testing.T) {
	older, err := buildRelease(olderRevision, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	t.Run("all nodes", func(t *testing.T) {
		cluster, state := startWithAllState(t, older)
		cluster.stop(t, syscall.SIGTERM)

		quorum := cluster[:2]
		quorum.start(t, current)
		quorum.awaitReady(t)
		state.verify(quorum)
		for _, n := range quorum {
			if got := n.status(t).Version; got != command.PreviousVersion {
				t.Errorf("%v: without the last node, the cluster version is %d, want %d", n, got, command.PreviousVersion)
			}
		}

		cluster[2:].start(t, current)
		cluster.awaitReady(t)
		state.checkAndExtend(cluster, cluster[2], command.Version)
		state.use(cluster[0])
	})

	t.Run("one node", func(t *testing.T) {
		cluster, state := startWithAllState(t, older)
		replaced := cluster[:1]
		replaced.stop(t, syscall.SIGTERM)

		replaced.start(t, current)
		replaced[0].awaitExit(t, exitcode.Failure)
		for _, want := range []string{"node n2 runs an older release", "stop all nodes first"} {
			if !strings.Contains(replaced[0].output.String(), want) {
				t.Errorf("the output lacks %q", want)
			}
		}

		replaced.start(t, older)
		cluster.awaitReady(t)
		replaced[0].takeLeadership(t)
		state.checkAndExtend(cluster, replaced[0], olderVersion)
		state.use(replaced[0])
	})
}

// startWithAllState starts a cluster of the older release, under load and with each of kindsOfState.
func startWithAllState(t *testing.T, older tree) (group, *inventory) {
	cluster := newFullCluster(t)
	cluster.start(t, older)
	cluster.awaitReady(t)
	cluster.awaitVersion(t, olderVersion)

	state := &inventory{t: t, load: startLoad(t, cluster), reporter: cluster[2]}
	state.checkAndExtend(cluster, cluster[0], olderVersion)
	return cluster, state
}
