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

// requireGoTestsPass runs the tests of a package in root that match pattern, with the current server
// binary and further flags for "go test". Only a deliberate break may fail one.
func requireGoTestsPass(t *testing.T, root, pkg, pattern string, flags ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-count=1", "-vet=off", "-tags=clients", "-timeout=25m", "-run="+pattern, pkg)
	cmd.Args = append(cmd.Args, flags...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "BUILT_DOUBLEDUTCH="+filepath.Dir(current.binary))
	out, err := cmd.CombinedOutput()

	r := parseGoTest(string(out))
	if !r.finished || r.passed == 0 || (err != nil && len(r.failed) == 0) {
		t.Fatalf("%d tests passed; all finished: %v; error: %v\n%s", r.passed, r.finished, err, r.other)
	}
	t.Logf("%d passed, %d failed", r.passed, len(r.failed))
	requireDeliberate(t, r.failed)
}

// results summarizes one run of "go test".
type results struct {
	passed   int
	failed   differences // the output, by test name
	finished bool        // every test ran to its end
	other    string      // output that belongs to no test, such as compiler errors
}

// parseGoTest reads the output of "go test -json". A test with a failed subtest is not itself
// reported as failed.
func parseGoTest(stream string) results {
	r := results{failed: differences{}}
	output := map[string]string{}
	running := map[string]bool{}
	hasFailedSubtest := map[string]bool{}
	for line := range strings.Lines(stream) {
		var event struct{ Action, Test, Output string }
		if json.Unmarshal([]byte(line), &event) != nil {
			event.Output = line
		}
		output[event.Test] += event.Output
		if event.Test == "" {
			continue
		}
		switch event.Action {
		case "run":
			running[event.Test] = true
		case "skip":
			delete(running, event.Test)
		case "pass":
			delete(running, event.Test)
			r.passed++
		case "fail":
			delete(running, event.Test)
			if !hasFailedSubtest[event.Test] {
				r.failed[event.Test] = output[event.Test]
			}
			for i, c := range event.Test {
				if c == '/' {
					hasFailedSubtest[event.Test[:i]] = true
				}
			}
		}
	}
	r.finished = len(running) == 0
	r.other = output[""]
	for name := range running {
		r.other += output[name]
	}
	return r
}
