//go:build linux && release

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// runCI runs a copy of .ci/run in which every command that does real work only records its call. The
// call named by failing fails. It returns the calls, the output and the exit code.
func runCI(t *testing.T, failing string, args ...string) (calls []string, output string, code int) {
	t.Helper()
	const stub = `#!/bin/sh
call=$(echo "${0##*/}" "$@")
echo "$call" >>"$CALLS"
echo "$call: process group $(cut -d ' ' -f 5 /proc/self/stat)." >&2
[ "$call" != "$FAILING" ]
`
	dir := t.TempDir()
	for name, text := range map[string]string{
		".ci/run": mustRead(t, root+"/.ci/run"), "tools/system-packages": stub, "tools/test-as-newcomer": stub,
		"path/make": stub, "path/go": stub, "path/git": "#!/bin/sh\necho go.mod\n",
		"path/renice":                            "#!/bin/sh\nexit 1\n", // as for an ordinary user under nice
		"test/shipping/deploy/workflows_test.go": `"github.com/rhysd/actionlint"`, "calls": "",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		// A file that this process has written could still be open in a child that another test is starting.
		write := exec.CommandContext(t.Context(), "sh", "-c", `cat >"$0" && chmod +x "$0"`, path)
		write.Stdin = strings.NewReader(text)
		if out, err := write.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, ".ci/run"), args...)
	cmd.Env = []string{"PATH=" + dir + "/path:" + os.Getenv("PATH"), "CALLS=" + dir + "/calls", "FAILING=" + failing}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return strings.Split(mustRead(t, filepath.Join(dir, "calls")), "\n"), string(out), cmd.ProcessState.ExitCode()
}

func TestGateContinuesAfterAFailedTierAndFailsAtTheEnd(t *testing.T) {
	t.Parallel()
	failedRow := regexp.MustCompile(`(?m)^(\S+) +FAILED `)
	for failing, want := range map[string]string{
		"":                     "",
		"go mod download -C .": "modules total",
		"test-as-newcomer":     "test total",
		"make check":           "check total", // in the background
		"make long":            "long total",
	} {
		calls, output, code := runCI(t, failing)
		var failed []string
		for _, row := range failedRow.FindAllStringSubmatch(output, -1) {
			failed = append(failed, row[1])
		}
		if strings.Join(failed, " ") != want || code != min(len(want), 1) || !slices.Contains(calls, "make compat") {
			t.Errorf("if %q fails: got exit code %d and the calls %q, want the failed rows %q in\n%s", failing, code, calls, want, output)
		}
	}
}

// In a background process group, sudo would be stopped when it asks for a password.
func TestPackagesAreInstalledInTheForeground(t *testing.T) {
	t.Parallel()
	for _, tiers := range []string{"race", "check race"} {
		want := fmt.Sprintf("system-packages install %s: process group %d.", tiers, syscall.Getpgrp())
		if _, output, _ := runCI(t, "", strings.Fields(tiers)...); !strings.Contains(output, want) {
			t.Errorf("want %q in\n%s", want, output)
		}
	}
}

func TestFullRunHasEveryTierOfTheMakefile(t *testing.T) {
	t.Parallel()
	calls, output, code := runCI(t, "", "full")
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, output)
	}
	_, section, _ := strings.Cut(mustRead(t, root+"/Makefile"), "\n##@ Test tiers")
	section, _, _ = strings.Cut(section, "\n##@")
	tiers := regexp.MustCompile(`(?m)^([a-z-]+):.* ## `).FindAllStringSubmatch(section, -1)
	if len(tiers) < 7 {
		t.Fatalf("found only the tiers %q", tiers)
	}
	for _, tier := range tiers {
		want := "make " + tier[1] + " FULL=1"
		if tier[1] == "test" {
			want = "test-as-newcomer --mac"
		}
		if !slices.Contains(calls, want) {
			t.Errorf("the full run does not call %q", want)
		}
	}
}

func TestFullRunOfOneTierInstallsItsPackages(t *testing.T) {
	t.Parallel()
	calls, output, _ := runCI(t, "", "full", "race")
	if want := []string{"system-packages install race-full", "make race FULL=1"}; !slices.Equal(calls[:2], want) {
		t.Errorf("got the calls %q, want %q first:\n%s", calls, want, output)
	}
}

func TestUnknownTierRunsNothing(t *testing.T) {
	t.Parallel()
	if calls, output, code := runCI(t, "", "race", "check+race"); code != 2 || calls[0] != "" {
		t.Errorf("got exit code %d, the calls %q and the output %q, want 2 and no calls", code, calls, output)
	}
}
