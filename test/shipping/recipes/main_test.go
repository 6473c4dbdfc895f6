//go:build linux && clients

package recipes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// program is the path of the built binary.
var program string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "doubledutch-recipes")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	program = filepath.Join(dir, "doubledutch")
	if err := harness.Build(program); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// hangTimeout is a deadline that only a hanging process misses.
const hangTimeout = time.Minute

// eventually polls until done, or fails the test.
func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > hangTimeout {
			t.Fatalf("not within %v: %s", hangTimeout, what)
		}
	}
}

// process is a child process with its combined output.
type process struct {
	*harness.Process
	log *harness.Output
}

// start starts a process that is killed at the end of the test.
func start(t *testing.T, env []string, argv ...string) process {
	t.Helper()
	log := &harness.Output{}
	p, err := harness.Start(harness.Command{Argv: argv, Env: env, Stdout: log, Stderr: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.KillAll()
		if t.Failed() {
			t.Logf("output of %v:\n%s", argv, log)
		}
	})
	return process{p, log}
}

// wait returns the exit code of the process.
func (p process) wait(t *testing.T) int {
	t.Helper()
	code, err := p.Exit(hangTimeout)
	if err != nil {
		t.Fatal(err)
	}
	return code
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
