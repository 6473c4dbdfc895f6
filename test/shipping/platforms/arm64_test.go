//go:build linux && release

package platforms

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// The arm64 binary keeps a lock across SIGKILL and a restart.
func TestLockSurvivesCrashOnARM64(t *testing.T) {
	emulator, err := exec.LookPath("qemu-aarch64")
	if err != nil {
		prereq.Missing(t, "qemu-aarch64 (Debian: qemu-user)")
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "doubledutch")
	if err := harness.BuildFor("linux", "arm64", program); err != nil {
		t.Fatal(err)
	}
	serve := func() (*harness.Process, string) {
		return serve(t, emulator, program, "serve", "--listen", "127.0.0.1:0", "--data-dir", filepath.Join(dir, "data"))
	}

	server, address := serve()
	key := get(t, address+"/getLock/db/3600")
	if len(key) != harness.KeyLength {
		t.Fatalf("the first lock: %q", key)
	}
	server.KillAll()

	_, address = serve()
	if got := get(t, address+"/getLock/db/3600"); got != "false" {
		t.Fatalf("after SIGKILL and a restart, a held lock was granted again: %q", got)
	}
	out, err := exec.Command(emulator, program, "release", "db", key, "--server", address).CombinedOutput()
	if err != nil {
		t.Fatalf("release: %v: %s", err, out)
	}
	if got := get(t, address+"/getLock/db/3600"); len(got) != harness.KeyLength {
		t.Fatalf("the lock that was released: %q", got)
	}
}
