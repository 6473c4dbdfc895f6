//go:build linux && release

package platforms

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/harness"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

// newWindows makes a Windows that the test has for itself, or skips the test.
func newWindows(t *testing.T) {
	t.Helper()
	for _, program := range []string{"wine", "wineserver"} {
		if _, err := exec.LookPath(program); err != nil {
			prereq.Missing(t, program)
		}
	}
	dir := t.TempDir()
	t.Setenv("WINEPREFIX", dir)
	t.Setenv("WINEDEBUG", "-all")
	t.Setenv("WINEDLLOVERRIDES", "mscoree,mshtml=")                      // neither .NET nor a browser
	t.Cleanup(func() { _ = exec.Command("wineserver", "--kill").Run() }) // fails if it has ended by itself
	run(t, "wine", "wineboot", "--init")
	run(t, "wineserver", "--wait")
	addRandomness(t, filepath.Join(dir, "drive_c", "windows", "system32", "bcryptprimitives.dll"))
}

// addRandomness gives a Wine before 9 the library from which programs in Go have their random bytes. It passes on to an older one.
func addRandomness(t *testing.T, library string) {
	t.Helper()
	if _, err := os.Stat(library); !errors.Is(err, os.ErrNotExist) {
		return
	}
	const tools = "x86_64-w64-mingw32-"
	if _, err := exec.LookPath(tools + "ld"); err != nil {
		prereq.Missing(t, tools+"ld, which an old Wine needs to run Go binaries (Debian: binutils-mingw-w64-x86-64)")
	}
	dir := t.TempDir()
	exports, object := filepath.Join(dir, "exports.def"), filepath.Join(dir, "empty.o")
	if err := os.WriteFile(exports, []byte("EXPORTS\nProcessPrng = advapi32.SystemFunction036\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, tools+"as", "-o", object, os.DevNull)
	run(t, tools+"ld", "--shared", "--entry=0", "-o", library, object, exports)
}

// run returns what the program printed, and fails the test if it fails.
func run(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
	return string(out)
}

// The program for Windows serves locks and runs a command under one. What starts and ends commands there passes its tests.
func TestWindows(t *testing.T) {
	newWindows(t)
	program := filepath.Join(t.TempDir(), "doubledutch.exe")
	if err := harness.BuildFor("windows", "amd64", program); err != nil {
		t.Fatal(err)
	}
	server, address := serve(t, "wine", program, "serve", "--listen", "127.0.0.1:0", "--volatile")
	key := get(t, address+"/getLock/db/3600")
	if len(key) != harness.KeyLength {
		t.Fatalf("the first lock: %q", key)
	}
	if got := get(t, address+"/getLock/db"); got != "false" {
		t.Errorf("somebody else gets the lock: %q", got)
	}
	run(t, "wine", program, "release", "db", key, "--server", address)
	if got := run(t, "wine", program, "run", "db", "--server", address, "--", "cmd", "/c", "echo %DOUBLEDUTCH_TOKEN%"); strings.TrimSpace(got) != "2" {
		t.Errorf("the command has the token %q", got)
	}
	server.KillAll()

	t.Setenv("GOOS", "windows")
	t.Log(run(t, "go", "test", "-count=1", "-exec", "wine", "../../internal/supervise"))
}
