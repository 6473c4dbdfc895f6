//go:build linux

package cli_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// serveTampered runs a new server under strace with a fault injection, until it exits.
func serveTampered(t *testing.T, inject string, args ...string) result {
	t.Helper()
	strace, err := exec.LookPath("strace")
	if err != nil {
		prereq.Missing(t, "strace")
	}
	args = append([]string{"serve", "--listen", "127.0.0.1:0", "--data-dir", filepath.Join(t.TempDir(), "data")}, args...)
	cmd := doubledutch(t, args...).command(t.Context())
	cmd.Path, cmd.Args = strace, append([]string{
		strace, "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync,fallocate", "-e", "signal=none", "-e", "inject=" + inject,
	}, cmd.Args...)
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if strings.Contains(stderr.String(), "ptrace") {
		t.Skip("strace is not permitted here")
	}
	return result{cmd.ProcessState.ExitCode(), out.String(), stderr.String()}
}

func TestDiskFaultsAtStartup(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		inject string
		code   int
		says   string
	}{
		{"fdatasync,fsync:error=EIO:when=1", exitcode.StorageFailed, "input/output error"},
		{"fdatasync,fsync:error=EIO:when=4", exitcode.StorageFailed, "input/output error"},
		{"fdatasync:error=EIO:when=12", exitcode.StorageFailed, "input/output error"},
		{"fdatasync,fsync:error=EROFS:when=4", exitcode.StorageFailed, "read-only file system"},
		{"fdatasync,fsync:error=ENOSPC:when=4", exitcode.StorageFailed, "no space is left on the file system of"},
		{"fallocate:error=ENOSPC:when=1", exitcode.StorageFailed, "free some space"},
	} {
		t.Run(tt.inject, func(t *testing.T) {
			t.Parallel()
			r := serveTampered(t, tt.inject, "--hang-timeout", "1h")
			if r.code != tt.code || !strings.Contains(r.stderr, tt.says) || r.out != "" {
				t.Errorf("got exit code %d, want %d and %q; it printed\n%s%s", r.code, tt.code, tt.says, r.out, r.stderr)
			}
		})
	}
}

func TestHarmlessSystemCallErrorsDoNotStopTheServer(t *testing.T) {
	t.Parallel()
	if reason := harness.CannotTrace(); reason != "" {
		prereq.Missing(t, reason)
	}
	for name, inject := range map[string]string{
		"interrupted fallocate": "fallocate:error=EINTR",
		"unsupported fallocate": "fallocate:error=ENOSYS",
		"interrupted flock":     "flock:error=EINTR:when=1..20",
		"interrupted statfs":    "statfs:error=EINTR:when=1..20",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			strace := []string{
				prereq.Tool(t, "strace"), "-D", "-f", "-qq", "-o", os.DevNull,
				"-e", "trace=fallocate,flock,statfs", "-e", "signal=none", "-e", "inject=" + inject,
			}
			server := harness.StartServer(t, harness.Command{
				Argv: append(strace, os.Args[0], "serve", "--listen", "127.0.0.1:0", "--data-dir", t.TempDir()),
				Env:  []string{runMainVariable + "=1"},
			})

			if response := send(t.Context(), "GET", server.URL+"/getLock/a"); response.status != 200 {
				t.Errorf("got %+v, want a lock key", response)
			}
		})
	}
}

func TestHungDiskAtStartup(t *testing.T) {
	t.Parallel()
	if reason := harness.CannotTrace(); reason != "" {
		prereq.Missing(t, reason)
	}
	cmd := doubledutch(t, "serve", "--listen", "127.0.0.1:0", "--data-dir", filepath.Join(t.TempDir(), "data"), "--hang-timeout", "1s").command(t.Context())
	cmd.Path, cmd.Args = prereq.Tool(t, "strace"), append(harness.HangSync(os.DevNull, 4), cmd.Args...)
	var out, stderr harness.Output
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	endTrace := sync.OnceFunc(func() { _ = harness.EndTrace(cmd.Process.Pid) }) // it is gone if a real sync was as slow
	defer endTrace()
	harness.Eventually(t, "the server reports the stalled disk", func() bool { return strings.Contains(stderr.String(), "disk has not responded") })
	endTrace()
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != exitcode.StorageHung || out.String() != "" {
		t.Errorf("got %v, want exit code %d; it printed\n%s%s", err, exitcode.StorageHung, &out, &stderr)
	}
}
