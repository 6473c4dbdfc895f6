//go:build linux && clients

package python

import (
	"os/exec"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// TestOldPython runs the cases that need Python 3.9 and old versions of uvloop, anyio and eventlet.
func TestOldPython(t *testing.T) {
	t.Parallel()
	interpreter := harness.InRepository("bin/old-python/bin/python")
	if err := exec.CommandContext(t.Context(), interpreter, "-c", "import sys; sys.exit(sys.version_info >= (3, 10))").Run(); err != nil {
		prereq.Missing(t, "Python 3.9 in bin/old-python: run tools/install old-python")
	}

	const cases = 6
	runClientTests(t, interpreter, cases, "tests.old_library_cases")
}
