//go:build clients

package readme

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// example runs a script from examples/ against a new server. It returns the output lines sorted,
// because their order is not deterministic.
func example(t *testing.T, script string, needs ...string) []string {
	t.Helper()
	for _, need := range append(needs, "sh") {
		if _, err := exec.LookPath(need); err != nil {
			prereq.Missing(t, err)
		}
	}
	h := startServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), document.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", filepath.Join("..", "..", "..", "examples", script))
	for _, v := range document.Environment() {
		if path, ok := strings.CutPrefix(v, "PATH="); ok {
			v = "PATH=" + filepath.Dir(h.Program) + ":" + path
		}
		cmd.Env = append(cmd.Env, v)
	}
	cmd.Env = append(cmd.Env, "DOUBLEDUTCH_SERVER=http://"+h.Address)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	slices.Sort(lines)
	return lines
}

// countLines returns the number of lines that contain text.
func countLines(lines []string, text string) (n int) {
	for _, l := range lines {
		if strings.Contains(l, text) {
			n++
		}
	}
	return n
}

func TestExampleMigrate(t *testing.T) {
	t.Parallel()
	lines := example(t, "migrate.sh")
	if len(lines) != 4 || countLines(lines, "migrates") != 1 || countLines(lines, "starts, schema is at version 42") != 3 {
		t.Errorf("unexpected output:\n%s", strings.Join(lines, "\n"))
	}
}

func TestExampleNightly(t *testing.T) {
	t.Parallel()
	lines := example(t, "nightly.sh")
	if len(lines) != 5 || countLines(lines, "runs the job") != 1 || countLines(lines, "has nothing to do") != 4 {
		t.Errorf("unexpected output:\n%s", strings.Join(lines, "\n"))
	}
}

func TestExampleHold(t *testing.T) {
	t.Parallel()
	code, err := os.ReadFile("../../../examples/hold.py")
	if err != nil {
		t.Fatal(err)
	}
	err = startServer(t).Run(&document.Block{Line: 1, Language: "python", Code: strings.Split(string(code), "\n")})
	if errors.Is(err, document.ErrSkip) {
		prereq.Missing(t, err)
	}
	if err != nil {
		t.Error(err)
	}
}
