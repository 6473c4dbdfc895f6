//go:build linux && clients

package hosts

import (
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const electionGuide = "docs/guides/leader-election.md"

func TestPythonLeaderOfTheGuide(t *testing.T) {
	t.Parallel()
	testTakeover(t, pythonRecipe(t, electionGuide, "lead-python"))
}

// testTakeover sends SIGTERM to a leader in the middle of a batch. It must finish that batch and
// resign, and only then may the standby start its own.
func testTakeover(t *testing.T, command harness.Command) {
	server := startServer(t)
	leader := startReplica(t, server, command)
	finish := leader.awaitWork(t)
	standby := startReplica(t, server, command)
	standby.await(t, "the standby is queued", standby.isQueued)

	must(t, leader.Signal(syscall.SIGTERM))
	time.Sleep(time.Second) // for a leader that resigns too early
	if standby.hasStartedWork() {
		t.Fatal("the standby has started while the leader was in its batch")
	}

	finish()
	harness.Eventually(t, "the leader exits", func() bool {
		if leader.hasStartedWork() { // another batch began before the signal was handled
			leader.awaitWork(t)()
		}
		return leader.IsGone()
	})
	if leader.Code() != 0 {
		t.Errorf("the leader has exited with the code %d", leader.Code())
	}
	checkReleasedOnce(t, leader)
	standby.awaitWork(t)
}
