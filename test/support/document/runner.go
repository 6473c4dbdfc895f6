package document

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Timeout is generous, so that only a hang exceeds it.
const Timeout = time.Minute

// Root is the path of the repository root from a test package two directories below it.
const Root = "../../.."

// A Runner runs blocks against one server, in a working directory that is removed after the test.
type Runner struct {
	// Address is the server's host and port.
	Address string
	// Program is the path of the binary.
	Program string
	// Python is an interpreter with the modules that the blocks need, or "" if there is none.
	Python string
	// Env is added to the blocks' environment. Later entries take precedence.
	Env []string

	dir string
}

var servesOn = regexp.MustCompile(`serves on http://(\S+)`)

// Start starts a server with a new data directory. At the end of the test, the server must shut
// down cleanly.
func Start(t *testing.T, program string) *Runner {
	t.Helper()
	r, _ := StartStoppable(t, program)
	return r
}

// StartStoppable is like Start, and also returns a function that stops the server early. The
// server's deadline is ten times Timeout, because it serves many blocks.
func StartStoppable(t *testing.T, program string) (r *Runner, stop func()) {
	t.Helper()
	cmd := exec.Command(program, "serve", "--listen", "127.0.0.1:0", "--data-dir", filepath.Join(t.TempDir(), "data"))
	cmd.Env = Environment()
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	hang := time.AfterFunc(10*Timeout, func() { _ = cmd.Process.Kill() })
	stop = sync.OnceFunc(func() {
		defer hang.Stop()
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("the server did not shut down cleanly: %v\n%s", err, log.String())
		}
	})
	t.Cleanup(stop)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if m := servesOn.FindStringSubmatch(lines.Text()); m != nil {
			return &Runner{Address: m[1], Program: program, Python: Python("requests"), dir: t.TempDir()}, stop
		}
	}
	t.Fatalf("the server did not start:\n%s", log.String())
	return nil, nil
}

// Environment returns the process environment without the DOUBLEDUTCH_ variables.
func Environment() []string {
	var env []string
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "DOUBLEDUTCH_") {
			env = append(env, v)
		}
	}
	return env
}

// Python returns an interpreter that can import the given modules, or "" if there is none.
func Python(modules ...string) string {
	for _, name := range []string{"/usr/bin/python3", "python3"} {
		if exec.Command(name, "-c", "import "+strings.Join(modules, ", ")).Run() == nil {
			return name
		}
	}
	return ""
}
