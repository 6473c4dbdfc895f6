//go:build linux

package run

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// The script's first line chooses its shell, as it does under cron.
func TestGuidesBackupSurvivesIdleCallsAndFailedDumps(t *testing.T) {
	prereq.Tool(t, "gzip")
	j := newCronJob(t, `PATH="$PWD:$PATH" exec ./nightly-job`)
	guide, err := os.ReadFile("../../docs/guides/cron.md")
	block := regexp.MustCompile(`(?m)^ {4}#!.*\n(?: {4}.*\n)+`).Find(guide)
	if block == nil {
		t.Fatalf("the guide has no script: %v", err)
	}
	script := strings.NewReplacer("    ", "", "/backup/", "").Replace(string(block))
	const dump = "#!/bin/sh\nif [ -e broken ]; then echo some rows; exit 3; fi; echo all rows\n"
	install := func(name, text string) error {
		cmd := exec.Command("sh", "-c", `cat >"$0" && chmod +x "$0"`, filepath.Join(j.dir, name))
		cmd.Stdin = strings.NewReader(text) // a file that this process has written could be busy in a fork
		return cmd.Run()
	}
	if err := errors.Join(install("nightly-job", script), install("pg_dump", dump)); err != nil {
		t.Fatal(err)
	}
	wantBackup := func(after string) {
		t.Helper()
		if got, err := exec.Command("gzip", "-dc", filepath.Join(j.dir, "db.gz")).Output(); string(got) != "all rows\n" {
			t.Fatalf("after %s, the backup is %q (%v)", after, got, err)
		}
	}

	j.call(0, 1)
	j.wantDone(1)
	wantBackup("an idle call")

	if err := os.WriteFile(filepath.Join(j.dir, "broken"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	j.task("trigger")
	j.call(3, 2)
	wantBackup("a failed dump")
}
