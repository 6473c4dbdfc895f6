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
