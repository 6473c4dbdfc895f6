//go:build linux && release

package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// writePrograms writes scripts into dir, by their names.
func writePrograms(t *testing.T, dir string, scripts map[string]string) {
	t.Helper()
	for name, script := range scripts {
		if err := harness.WriteProgram(filepath.Join(dir, name), "#!/bin/sh\n"+script+"\n"); err != nil {
			t.Fatal(err)
		}
	}
}

// gpg asks for a passphrase on the terminal of its standard input.
func TestMavenSigningLeavesStandardInputToGPG(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writePrograms(t, dir, map[string]string{
		"jar": `[ "$1" != --extract ] || touch a.pom a.jar`,
		"gpg": `read -r typed; echo "$typed"`,
	})

	sign := exec.CommandContext(t.Context(), filepath.Join(root, "tools/sign-maven-bundle"), os.DevNull, filepath.Join(dir, "signed.zip"))
	sign.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	sign.Stdin = strings.NewReader("first\nsecond\n")
	if out, err := sign.CombinedOutput(); err != nil || string(out) != "first\nsecond\n" {
		t.Errorf("gpg has read %q (%v), want one typed line for each file", out, err)
	}
}

// spyOnCurl puts a curl into dir that records its arguments, which other users of a machine can
// see, and then runs the real curl. It returns the path of the record.
func spyOnCurl(t *testing.T, dir string) (record string) {
	record = filepath.Join(dir, "curl-arguments")
	writePrograms(t, dir, map[string]string{
		"curl": fmt.Sprintf(`echo "$@" >>%q; exec %q "$@"`, record, prereq.Tool(t, "curl")),
	})
	return record
}

func TestNotifierKeepsTheWebhookOutOfArguments(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "jq")
	s := newSite(t)
	record := spyOnCurl(t, s.dir)
	writePrograms(t, s.dir, map[string]string{
		"doubledutch": `echo '{"event":"new","severity":"error","title":"Task failed","names":["a"]}'`,
	})

	s.env = []string{"PATH=" + s.dir + ":" + os.Getenv("PATH")}
	s.background(filepath.Join(root, "deploy/monitoring/notify.sh"))
	s.expect("new: Task failed: a\n")

	if arguments := mustRead(t, record); strings.Contains(arguments, "://") {
		t.Errorf("curl's arguments have the URL: %s", arguments)
	}
}

func TestActionKeepsTheRequestTokenOutOfArguments(t *testing.T) {
	s := startCIServer(t)
	record := spyOnCurl(t, s.dir)

	job, output := s.start(gitHub, nil)
	if code, err := job.Exit(hangTimeout); err != nil || code != 0 {
		t.Fatalf("got exit code %d (%v):\n%s", code, err, output)
	}
	if arguments := mustRead(t, record); strings.Contains(arguments, "Bearer") {
		t.Errorf("curl's arguments have the request token: %s", arguments)
	}
}

func TestFuzzRunsInAPathWithASpace(t *testing.T) {
	t.Parallel()
	const target = "package p\n\nimport \"testing\"\n\nfunc FuzzFails(f *testing.F) { f.Fatal(\"it has run\") }\n"
	dir := filepath.Join(t.TempDir(), "my projects")
	err := errors.Join(
		os.Mkdir(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "Makefile"), []byte(mustRead(t, root+"/Makefile")), 0o600),
		os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module p\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(target), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	out, err := exec.CommandContext(t.Context(), prereq.Tool(t, "make"), "-C", dir, "fuzz", "PKGS=.").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "it has run") {
		t.Errorf("got %v, want the target's failure:\n%s", err, out)
	}
}
