//go:build linux && clients

package python

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/external"
	"github.com/doubledutch-lock/doubledutch/test/harness"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

const client = "../../clients/python"

// tools has what clients/python/requirements-dev.txt lists. .ci/run makes it, and so does make python-tools.
const tools = "../../bin/python/bin"

// tool returns a program of the tools.
func tool(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(tools, name))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err != nil {
		prereq.Missing(t, name+" in bin/python: run make python-tools")
	}
	return path
}

// python returns the interpreter: that of the tools, or any other, with which some tests are skipped.
func python(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat(filepath.Join(tools, "python")); err == nil || os.Getenv("TEST_TIER") != "" {
		return tool(t, "python")
	}
	return prereq.Tool(t, "python3")
}

// TestPythonClient runs the tests of the client, each as a test of its own.
func TestPythonClient(t *testing.T) {
	t.Parallel()
	interpreter := python(t)
	program := filepath.Join(t.TempDir(), "doubledutch")
	if err := harness.Build(program); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), external.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, interpreter, "-m", "tests")
	cmd.Dir = client
	cmd.Env = append(document.Environment(), "DOUBLEDUTCH_PROGRAM="+program, "PYTHONDONTWRITEBYTECODE=1")
	before := status(t)
	external.Run(t, cmd, 196) // without a program to test there would be some 150
	if after := status(t); after != before {
		t.Errorf("the tests have changed the repository:\n%s\nbefore:\n%s", after, before)
	}
}

// status is what git says of the client's directory, which building and testing has to leave as it is.
func status(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "git", "status", "--porcelain", "--untracked-files=all", client).Output()
	if err != nil {
		t.Logf("no git repository: nobody looks for files that are left behind: %v", err)
	}
	return string(out)
}
