//go:build linux && release

package platforms

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// setUpWine sets up a private Wine prefix for the test.
func setUpWine(t *testing.T) {
	t.Helper()
	for _, program := range []string{"wine", "wineserver"} {
		if _, err := exec.LookPath(program); err != nil {
			prereq.Missing(t, program)
		}
	}
	dir := t.TempDir()
	t.Setenv("WINEPREFIX", dir)
	t.Setenv("WINEDEBUG", "-all")
	// disable .NET and the browser
	t.Setenv("WINEDLLOVERRIDES", "mscoree,mshtml=")
	// fails if it has already exited
	t.Cleanup(func() { _ = exec.Command("wineserver", "--kill").Run() })
	run(t, "wine", "wineboot", "--init")
	run(t, "wineserver", "--wait")
	installRandomDLL(t, filepath.Join(dir, "drive_c", "windows", "system32", "bcryptprimitives.dll"))
}

// installRandomDLL provides the DLL from which Go reads random bytes, which Wine lacks before
// version 9. The DLL forwards to an older API.
func installRandomDLL(t *testing.T, library string) {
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

// run runs a command and returns its output. It fails the test on error.
func run(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
	return string(out)
}

// writeFiles runs each command that writes a file twice, because Windows restricts the replacement
// of files too.
func writeFiles(t *testing.T, program, address string) {
	t.Chdir(t.TempDir())
	for range 2 {
		run(t, "wine", program, "backup", "--force", "locks.backup", "--server", address)
		run(t, "wine", program, "cluster", "certs", "certs", "n1")
		run(t, "wine", program, "man", "man")
	}
	run(t, "wine", program, "restore", "--check", "locks.backup")
	got := strings.Fields(run(t, "find", ".", "-type", "f", "!", "-name", "doubledutch-*.1"))
	slices.Sort(got)
	want := []string{"./certs/ca-key.pem", "./certs/ca.pem", "./certs/n1-key.pem", "./certs/n1.pem", "./locks.backup", "./man/doubledutch.1"}
	if !slices.Equal(got, want) {
		t.Errorf("got the files %q, want %q", got, want)
	}
}

// The Windows binary serves locks, runs commands under them and writes its files, and the supervise
// package passes its tests.
func TestWindows(t *testing.T) {
	setUpWine(t)
	program := filepath.Join(t.TempDir(), "doubledutch.exe")
	if err := harness.BuildFor("windows", "amd64", program); err != nil {
		t.Fatal(err)
	}
	audit := filepath.Join(t.TempDir(), "audit.log")
	server, address := serve(t, "wine", program, "serve", "--listen", "127.0.0.1:0", "--volatile", "--audit-log", audit)
	key := get(t, address+"/getLock/db/3600")
	if len(key) != harness.KeyLength {
		t.Fatalf("the first lock: %q", key)
	}
	if got := get(t, address+"/getLock/db"); got != "false" {
		t.Errorf("a held lock was granted again: %q", got)
	}
	run(t, "wine", program, "release", "db", key, "--server", address)
	if got := run(t, "wine", program, "run", "db", "--server", address, "--", "cmd", "/c", "echo %DOUBLEDUTCH_TOKEN%"); !regexp.MustCompile(`^\d+\s*$`).MatchString(got) {
		t.Errorf("got fencing token %q", got)
	}
	t.Run("command lines", func(t *testing.T) { runCommandLines(t, program, address) })
	t.Run("files", func(t *testing.T) { writeFiles(t, program, address) })
	server.KillAll()
	if text, err := os.ReadFile(audit); !strings.Contains(string(text), "backup") {
		t.Errorf("the audit log lacks the backup: %q, %v", text, err)
	}

	t.Setenv("GOOS", "windows")
	out := run(t, "go", "test", "-v", "-count=1", "-exec", "wine", "../../../internal/supervise")
	t.Log(out)

	// The package also has portable tests, which would pass although those for Windows have not run.
	source, err := os.ReadFile("../../../internal/supervise/run_windows_test.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range regexp.MustCompile(`(?m)^func (Test\w+)\(t `).FindAllSubmatch(source, -1) {
		if !strings.Contains(out, "--- PASS: "+string(test[1])+" ") {
			t.Errorf("%s has not passed", test[1])
		}
	}
}
