//go:build linux && release

package platforms

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// commandFiles are the files that commandLines use.
var commandFiles = map[string]string{
	"args.cmd":         "@echo [%*]",
	"ok.cmd":           "@echo ok",
	"my jobs/args.BAT": "@echo [%*]",
	"my jobs/note.txt": "note",
}

// commandLines are the arguments of "run" after the lock's name, and their results.
var commandLines = []struct {
	args   []string
	code   int
	stdout string
	stderr string // a part of it
}{
	// A line means what it means at a prompt.
	{args: []string{"-c", `if exist "my jobs\note.txt" echo found`}, stdout: "found"},
	{args: []string{"-c", `"my jobs\args.bat" "a b"`}, stdout: `["a b"]`},
	{args: []string{"-c", `my jobs\args.bat`}, stdout: "[]"},
	{args: []string{"-c", `cd .&&exit 7`}, code: 7},
	{args: []string{"--", "CMD", "/C", `type "my jobs\note.txt"`}, stdout: "note"},
	{args: []string{"--", "cmd.exe", "/c", "type", `my jobs\note.txt`}, stdout: "note"},

	// A batch file's arguments are text.
	{args: []string{"--", `.\args.cmd`, "-Dk=v", "a,b", "", "a b", `C:\out\`, "%DOUBLEDUTCH_LOCK%"}, stdout: `[-Dk=v a,b "" "a b" C:\out\ db]`},
	{args: []string{"--", `.\args`, "app?ssl&schema", ">=1.2", "<html>", "&x9", "a|b"}, stdout: `["app?ssl&schema" ">=1.2" "<html>" "&x9" "a|b"]`},
	{args: []string{"--", `my jobs\args.BAT`, "a b"}, stdout: `["a b"]`},
	{args: []string{"--", `.\args.cmd`, "a", `say "a&b"`}, code: exitcode.RunNotExecutable, stderr: "argument 2 "},
	// Without its API key, run can send no request, so this error comes before the lock.
	{args: []string{"--api-key-file", "missing", "--", `.\args.cmd`, "a\nb"}, code: exitcode.RunNotExecutable, stderr: "line break"},

	// Operators are not, with or without a quoted argument beside them.
	{args: []string{"--", `.\ok.cmd`, ">", "log", "2>&1"}},
	{args: []string{"--", `.\ok.cmd`, "a&b", ">>log", "<nul"}},
	{args: []string{"--", `.\ok.cmd`, "a&b", "&&", "type", "log"}, stdout: "ok\r\nok\r\nok"},

	{args: []string{"--once", "streams", "--keep-output", "-c", "echo out& echo err 1>&2"}, stdout: "out", stderr: "err"},
	{args: []string{"--stop-wait", "5s", "-c", "echo ran"}, code: exitcode.Usage, stderr: "not supported on Windows"},
}

func runCommandLines(t *testing.T, program, address string) {
	t.Chdir(t.TempDir())
	for name, line := range commandFiles {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(line+"\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range commandLines {
		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		cmd := exec.CommandContext(ctx, "wine", append([]string{program, "run", "db", "--server", address}, tt.args...)...)
		var stderr strings.Builder
		cmd.Stderr = &stderr
		stdout, err := cmd.Output()
		cancel()
		if cmd.ProcessState.ExitCode() != tt.code || strings.TrimSpace(string(stdout)) != tt.stdout || !strings.Contains(stderr.String(), tt.stderr) {
			t.Errorf("%#q: got %v, %q and %q, want exit code %d, %q and %q", tt.args, err, stdout, &stderr, tt.code, tt.stdout, tt.stderr)
		}
	}
}
