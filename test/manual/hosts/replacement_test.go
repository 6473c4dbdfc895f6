//go:build linux && clients

package hosts

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// runsInReplacement is how many runs testReplacement lets finish.
const runsInReplacement = 3

// testReplacement replaces an application in the middle of a run of its job, as a deployment does.
// The old replica must finish that run and exit, and the new one must take the next runs.
func testReplacement(t *testing.T, job string, command harness.Command) {
	server := startServerWithDueRun(t, job)

	old := startReplica(t, server, command)
	finish := old.awaitWork(t)
	must(t, old.Signal(syscall.SIGTERM))

	// The pause between two requests also gives the old replica time to begin its shutdown.
	successor := startReplica(t, server, command)
	successor.await(t, "the new replica has asked twice", func() bool { return successor.count("due") >= 2 })
	if successor.hasStartedWork() {
		t.Fatal("the new replica started the job while the old one was running it")
	}

	finish()
	old.await(t, "the old replica completes its run", func() bool { return old.count("complete") == 1 })
	harness.Eventually(t, "the old replica exits", old.IsGone)

	// A second run in the same process fails if the first has leaked a pooled connection.
	for completed := range runsInReplacement - 1 {
		trigger(t, server, job)
		finish = successor.awaitWork(t)
		finish()
		successor.await(t, "the new replica completes a run", func() bool { return successor.count("complete") > completed })
	}

	must(t, successor.Signal(syscall.SIGTERM))
	harness.Eventually(t, "the idle replica exits", successor.IsGone)
}

// startServerWithDueRun starts a server on which one run of the job is due, at any time of day.
func startServerWithDueRun(t *testing.T, job string) *harness.Server {
	server := startServer(t)

	// Only an existing job can be triggered.
	run(t, exec.Command(program, "run", job, "--server", server.URL, "--every", "1s", "--", "true"))
	trigger(t, server, job)
	return server
}

func trigger(t *testing.T, server *harness.Server, job string) {
	t.Helper()
	run(t, exec.Command(program, "task", "trigger", job, "--server", server.URL))
}
