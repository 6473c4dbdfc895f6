package cli_test

import (
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestClusterThatHasShrunkToTwoNodesIsReportedButPassesItsChecks(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, threeMembers(t))
	_ = nodes[2].stop(syscall.SIGTERM)
	nodes[0].client("cluster", "remove", "n3").check(exitcode.OK, "")

	harness.Eventually(t, "the check succeeds without n3", func() bool {
		return nodes[0].client("cluster", "status", "--check").run().code == exitcode.OK
	})

	nodes[0].client("cluster", "status").check(exitcode.OK, "two nodes tolerate no failure or restart")
	nodes[0].client("findings", "--json").check(exitcode.OK, `"kind": "two_voters"`)
}
