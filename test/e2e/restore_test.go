//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// runProgram runs a doubledutch command, and returns its exit code (or the negated signal number)
// and its output.
func runProgram(t *testing.T, wrap []string, args ...string) (code int, text string) {
	t.Helper()
	argv := append(append([]string{}, wrap...), append([]string{plainBinary}, args...)...)
	cmd := exec.Command(argv[0], argv[1:]...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	detector.add(fromOutput, t.Name()+": "+args[0], out.Bytes())
	if w, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && w.Signaled() {
		return -int(w.Signal()), out.String()
	}
	return cmd.ProcessState.ExitCode(), out.String()
}

// An interrupted restore leaves an empty directory, a directory that the server refuses to open, or
// a complete restore. A server never starts with partial state, in which held locks would be free.
// Unless the restore had finished, it can be repeated.
func TestKillAtEachSyncOfARestore(t *testing.T) {
	t.Parallel()
	needStrace(t)
	s := start(t, options{})
	key := newKey()
	token := s.acquire(canaryName+"restored", request{Key: key, TTL: 3600}).Token
	file := filepath.Join(t.TempDir(), "backup")
	if code, text := runProgram(t, nil, "backup", file, "--server", s.base); code != 0 {
		t.Fatalf("%d %s", code, text)
	}
	s.kill()

	const (
		missed     = "not hit"
		nothing    = "nothing"
		rejected   = "rejected"
		unverified = "unverified"
		everything = "everything"
	)
	seen := map[string]int{}
	// strace counts fsyncs per thread, so which ones are hit depends on scheduling. Killing at exit
	// always covers the complete restore.
	atTheEnd := []string{"strace", "-f", "-qq", "-o", "/dev/null", "-e", "signal=none", "-e", "trace=exit_group", "-e", "inject=exit_group:signal=SIGKILL"}
	for n := 1; seen[everything] == 0; n++ {
		_, wrap := traceSyncs(t, fmt.Sprintf("signal=SIGKILL:when=%d", n))
		if seen[missed] == 3 {
			wrap = atTheEnd
		}
		dir := filepath.Join(t.TempDir(), "data")
		code, text := runProgram(t, wrap, "restore", file, "--data-dir", dir)
		if code == 0 && seen[missed] < 3 {
			seen[missed]++
			continue
		}
		if code != -int(syscall.SIGKILL) {
			t.Fatalf("N=%d: ended with %d: %s", n, code, text)
		}

		has := func(name string) bool {
			_, err := os.Stat(filepath.Join(dir, name))
			return err == nil
		}
		what := nothing
		switch {
		case has("restoring") && has("format"):
			what = unverified
		case has("format"):
			what = everything
		case has("restoring"):
			what = rejected
			if launch(t, options{dir: dir}).comesUp() {
				t.Fatalf("N=%d: a server started on half a restore", n)
			}
		}
		seen[what]++

		code, text = runProgram(t, nil, "restore", file, "--data-dir", dir)
		asExpected := code == 0
		if what == everything {
			asExpected = code == 1 && strings.Contains(text, "holds data already")
		}
		if !asExpected {
			t.Fatalf("N=%d (%s): restoring again ended with %d: %s", n, what, code, text)
		}

		after := start(t, options{dir: dir})
		if again := after.acquire(canaryName+"restored", request{Key: key, TTL: 3600}).Token; again != token {
			t.Errorf("N=%d: the lease has fencing token %d, want %d", n, again, token)
		}
		after.kill()
	}
	t.Logf("directory states after the kills: %v", seen)
	if seen[rejected] < 4 {
		t.Errorf("too few kills hit a restore in progress: %v", seen)
	}
}
