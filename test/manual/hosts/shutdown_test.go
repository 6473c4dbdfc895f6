//go:build linux && clients

package hosts

import (
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const shutdownPage = "docs/reference/client-shutdown.md"

// testShutdownRecipe runs a recipe of the shutdown page, which acquires one lock and then prints
// "working". At SIGTERM, it must release that lock and exit.
func testShutdownRecipe(t *testing.T, command harness.Command) {
	testReleaseAtSignal(t, command, syscall.SIGTERM)
}

func testReleaseAtSignal(t *testing.T, command harness.Command, signal syscall.Signal) {
	worker := startReplica(t, startServer(t), command)
	worker.await(t, "the work starts", func() bool { return strings.Contains(worker.output.String(), "working") })

	must(t, worker.Signal(signal))
	harness.Eventually(t, "the worker exits", worker.IsGone)
	checkReleasedOnce(t, worker)
}

func checkReleasedOnce(t *testing.T, r *replica) {
	t.Helper()
	if releases := r.count(http.MethodDelete); releases != 1 {
		t.Errorf("the server has accepted %d releases, want 1; the process printed:\n%s", releases, r.output)
	}
}

func TestPythonShutdownRecipes(t *testing.T) {
	t.Parallel()

	for _, mark := range []string{"sigterm-python", "sigterm-asyncio"} {
		t.Run(mark, func(t *testing.T) {
			t.Parallel()
			testShutdownRecipe(t, pythonRecipe(t, shutdownPage, mark))
		})
	}
}

// pythonRecipe returns the command that runs a recipe with the client's sources.
func pythonRecipe(t *testing.T, page, mark string) harness.Command {
	dir := copyApplication(t, "python/wsgi")
	saveExample(t, page, mark, dir+"/worker.py")

	return harness.Command{
		Argv: []string{installed(t, "bin/python/bin/python"), "-B", "-u", dir + "/worker.py"},
		Env:  []string{"PYTHONPATH=" + harness.InRepository("clients/python")},
	}
}
