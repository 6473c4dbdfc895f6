//go:build linux && clients

package hosts

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// buildTimeout guards against a hang of a command that compiles an application, such as "next build".
const buildTimeout = 5 * time.Minute

// A test imports a program, and so does each worker of its process pool.
func TestImportedProgramIsNoReplica(t *testing.T) {
	t.Parallel()

	for page, mark := range map[string]string{
		electionGuide:            "lead-python",
		"docs/guides/cron.md":    "schedule",
		"docs/clients/python.md": "schedule",
	} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			command := pythonRecipe(t, page, mark)
			python, script := command.Argv[0], command.Argv[len(command.Argv)-1]
			command.Argv = []string{"env", "--chdir", filepath.Dir(script), python, "-B", "-c", "import worker"}

			testIsNoReplica(t, command)
		})
	}
}

// testIsNoReplica runs a command that must succeed without calling the server that its environment
// names, and returns its output.
func testIsNoReplica(t *testing.T, command harness.Command) string {
	process := runWithoutJobs(t, command)
	if code := process.Code(); code != 0 {
		t.Errorf("the command has exited with the code %d", code)
	}
	return process.output.String()
}

// testStartsNoJobWithoutItsPort runs a Node.js application whose port is taken. If it led before it
// crashed, its successor would have to wait for the TTL.
func testStartsNoJobWithoutItsPort(t *testing.T, command harness.Command) {
	process := runWithoutJobs(t, command)
	if !strings.Contains(process.output.String(), "EADDRINUSE") {
		t.Error("the application has not failed because of its port")
	}
}

// runWithoutJobs waits for the exit of a process that must not call the server.
func runWithoutJobs(t *testing.T, command harness.Command) *replica {
	process := startReplica(t, startServer(t), command)
	harness.EventuallyWithin(t, buildTimeout, "the process exits or calls the server", func() bool {
		return process.IsGone() || process.hasCalledServer()
	})

	if process.hasCalledServer() {
		t.Fatal("the process has called the server")
	}
	return process
}

// takenPort returns a port that stays in use until the test ends.
func takenPort(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })
	return portOf(t, listener.Addr().String())
}
