//go:build linux && clients

package hosts

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestNext(t *testing.T) {
	t.Parallel()
	node := prereq.Tool(t, "node")
	dir := installNextApplication(t)

	next := func(args ...string) harness.Command {
		argv := []string{"env", "--chdir", dir, node, "node_modules/next/dist/bin/next"}
		return harness.Command{Argv: append(argv, args...), Env: []string{"NEXT_TELEMETRY_DISABLED=1"}}
	}
	serve := func(mode, address string) harness.Command {
		return next(mode, "--hostname", "127.0.0.1", "--port", portOf(t, address))
	}

	// The build also checks the example's types.
	if !t.Run("build is no replica", func(t *testing.T) { testIsNoReplica(t, next("build")) }) {
		return
	}
	t.Run("start drains", func(t *testing.T) {
		testDrain(t, func(address string) harness.Command { return serve("start", address) })
	})
	t.Run("dev is no replica", func(t *testing.T) {
		address := harness.FreeAddresses(1)[0]
		web := startReplica(t, startServer(t), serve("dev", address))

		beginRequest(t, address, "GET /stream", http.StatusOK) // Next.js responds only after register has returned

		if web.hasCalledServer() {
			t.Error("next dev has called the server")
		}
	})
}

// installNextApplication copies the packages too, because Turbopack follows no link out of the application.
func installNextApplication(t *testing.T) (dir string) {
	const sources = "test/manual/hosts/testdata/next"

	dir = filepath.Join(harness.CopySources(t, sources), sources)
	run(t, exec.Command("cp", "--archive", installed(t, sources+"/node_modules"), dir))
	unpackNodeClient(t, dir)

	saveExample(t, frameworksPage, "next-client", dir+"/lib/locks.ts")
	saveExample(t, frameworksPage, "next-register", dir+"/instrumentation.ts")
	saveExample(t, frameworksPage, "next-jobs", dir+"/lib/jobs.ts")
	return dir
}
