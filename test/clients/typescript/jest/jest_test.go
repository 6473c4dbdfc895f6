//go:build linux && clients

package jest

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/external"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// TestJest runs the tests in testdata as an application would whose environment names a real server.
func TestJest(t *testing.T) {
	node := prereq.Tool(t, "node")
	jest := installed(t, "test/clients/typescript/jest/testdata/node_modules/jest/bin/jest.js")
	program := harness.Binary(t)
	project := newProject(t, node)
	realServer := harness.StartServer(t, harness.ServeCommand(program))
	env := []string{
		"DOUBLEDUTCH_PROGRAM=" + program,
		"DOUBLEDUTCH_SERVER=" + realServer.URL,
		"REAL_SERVER=" + realServer.URL,
	}

	// With --runInBand, each file runs in the process that the previous one has left.
	output, err := run(t, project, env, node, jest, "--runInBand", "--json", "--cacheDirectory", t.TempDir())
	if err != nil {
		t.Errorf("jest: %v", err)
	}
	var report struct{ NumPassedTests int }
	if err := json.Unmarshal(output, &report); err != nil || report.NumPassedTests != 6 {
		t.Errorf("%d tests passed, want 6 (%v)", report.NumPassedTests, err)
	}

	output, err = run(t, project, env, program, "task", "ls", "--json")
	if err != nil || bytes.Contains(output, []byte("migration")) {
		t.Errorf("the real server has the tasks %s, want none (%v)", output, err)
	}
}

// newProject returns a directory with the files of testdata, in which the client is installed. It
// builds a copy of the client, because another suite may be rebuilding the original.
func newProject(t *testing.T, node string) string {
	const script = `set -e
		project=$1 node=$2
		cp test/clients/typescript/jest/testdata/*.js "$project"
		mkdir -p "$project/client/clients/typescript" "$project/node_modules/@doubledutch-lock"
		cp package.json "$project/client"
		cd clients/typescript
		cp -R src build.mjs package.json tsconfig*.json "$project/client/clients/typescript"
		ln -s "$PWD/node_modules" "$project/client/clients/typescript"
		"$node" "$project/client/clients/typescript/build.mjs"
		mv "$project/client" "$project/node_modules/@doubledutch-lock"`

	installed(t, "clients/typescript/node_modules/tsc")
	project := t.TempDir()
	if output, err := run(t, harness.InRepository("."), nil, "sh", "-c", script, "sh", project, node); err != nil {
		t.Fatalf("building the client: %v\n%s", err, output)
	}
	return project
}

// installed returns the absolute form of a path in the repository that "npm ci" creates.
func installed(t *testing.T, path string) string {
	t.Helper()
	absolute := harness.InRepository(path)
	if _, err := os.Stat(absolute); err != nil {
		prereq.Missing(t, path+" (npm ci)")
	}
	return absolute
}

// run returns the standard output of a command, and logs its standard error.
func run(t *testing.T, dir string, env []string, program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(t.Context(), external.Timeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Env = append(document.Environment(), env...)
	cmd.Stderr = t.Output()
	return cmd.Output()
}
