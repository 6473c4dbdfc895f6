//go:build linux && compat

package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestPreviousSuitesPassAgainstCurrentServer runs the previous release's clients and black-box
// tests with the current binary in place of their own.
func TestPreviousSuitesPassAgainstCurrentServer(t *testing.T) {
	binaries := filepath.Dir(current.binary)
	if err := os.Symlink(current.binary, filepath.Join(binaries, "doubledutch-raced")); err != nil {
		t.Fatal(err)
	}
	mustRun(t, previous.root, "make", "python-tools")
	mustRun(t, previous.root, "npm", "ci", "--prefix", "clients/typescript", "--ignore-scripts", "--loglevel=error")
	expected := expectedFailures(t)

	for _, suite := range []struct{ dir, pattern string }{
		{"client", "."},
		{"test/e2e", "."},
		{"test/run", "."},
		{"test/python", "^TestPythonClient$"},
		{"test/typescript", "."},
	} {
		t.Run(suite.dir, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-short", "-count=1", "-vet=off",
				"-timeout=20m", "-run", suite.pattern, ".")
			cmd.Dir = filepath.Join(previous.root, suite.dir)
			cmd.Env = append(os.Environ(), "BUILT_DOUBLEDUTCH="+binaries)
			out, err := cmd.Output()
			results := parseResults(string(out))
			if len(results.passed) < 10 || (err != nil && len(results.failed) == 0) {
				t.Fatalf("%d tests passed: %v\n%s", len(results.passed), err, results.output[""])
			}
			for _, name := range results.failed {
				if !expected[suite.dir+" "+name] {
					t.Errorf("%s %s failed:\n%s", suite.dir, name, results.output[name])
				}
			}
			t.Logf("%d passed, %d failed", len(results.passed), len(results.failed))
		})
	}
}

// expectedFailures reads the tests of the previous release that assert something outside the
// compatibility promise.
func expectedFailures(t *testing.T) map[string]bool {
	t.Helper()
	text, err := os.ReadFile("expected-failures.txt")
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			names[line] = true
		}
	}
	return names
}

type results struct {
	// failed omits tests that have a failed subtest.
	passed, failed []string
	// output is keyed by test name. The key "" has the output of the package and the compiler.
	output map[string]string
}

// parseResults reads the output of "go test -json".
func parseResults(stream string) results {
	r := results{output: map[string]string{}}
	hasFailedSubtest := map[string]bool{}
	for line := range strings.Lines(stream) {
		var event struct{ Action, Test, Output string }
		if json.Unmarshal([]byte(line), &event) != nil {
			event.Output = line
		}
		r.output[event.Test] += event.Output
		switch {
		case event.Test == "":
		case event.Action == "pass":
			r.passed = append(r.passed, event.Test)
		case event.Action == "fail":
			if !hasFailedSubtest[event.Test] {
				r.failed = append(r.failed, event.Test)
			}
			for i, c := range event.Test {
				if c == '/' {
					hasFailedSubtest[event.Test[:i]] = true
				}
			}
		}
	}
	return r
}
