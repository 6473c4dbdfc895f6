//go:build clients

package readme

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// These tests run the command of the recovery page's cron line with sh, as cron does.
// test/shipping/hosts gives the whole file to a real cron.

var backupLine = regexp.MustCompile(`(?m)^ {4}(?:[*/\d]+ +){5}root +(.*doubledutch backup .*)$`)

// backupHost is a host that has the manual's cron line. It keeps its backups in ./backup.
type backupHost struct {
	*document.Runner
	t       *testing.T
	command string
}

// newBackupHost returns a host that backs up a new server. Its job has the given period, in place of
// the manual's hour.
func newBackupHost(t *testing.T, period string) *backupHost {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(document.Root, "docs/operate/recovery.md"))
	if err != nil {
		t.Fatal(err)
	}
	line := backupLine.FindStringSubmatch(string(page))
	if line == nil || strings.Count(line[1], "%") != strings.Count(line[1], `\%`) {
		t.Fatalf("got the cron line %q, want one without a bare percent sign, at which cron would cut it", line)
	}

	edits := strings.NewReplacer(`\%`, "%", "/backup/", "backup/", "--every 1h", "--every "+period)
	host := &backupHost{Runner: startServer(t), t: t, command: edits.Replace(line[1])}
	host.sh("doubledutch token create backup --allow admin >backup.token")
	host.Env = []string{"DOUBLEDUTCH_API_KEY_FILE=backup.token"}
	return host
}

// sh runs a script that must succeed, and returns its standard output.
func (h *backupHost) sh(script string) string {
	h.t.Helper()
	out, err := h.Execute([]string{script}, "sh", "-e")
	if err != nil {
		h.t.Fatalf("%s: %v", script, err)
	}
	return out
}

// backUp runs the cron line, which must succeed, and print nothing for cron to mail.
func (h *backupHost) backUp() {
	h.t.Helper()
	if out := h.sh("mkdir -p backup; { " + h.command + "; } 2>&1"); out != "" {
		h.t.Errorf("the cron line printed %q", out)
	}
}

// errors returns the kinds of the errors that "doubledutch findings" reports about the job.
func (h *backupHost) errors() (kinds []string) {
	h.t.Helper()
	var report struct {
		Findings []struct {
			Kind, Severity string
			Names          []string
		}
	}
	out := h.sh("doubledutch findings --json || test $? = 8")
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		h.t.Fatal(err)
	}

	for _, finding := range report.Findings {
		if finding.Severity == "error" && slices.Contains(finding.Names, "locks-backup") {
			kinds = append(kinds, finding.Kind)
		}
	}
	return kinds
}

func (h *backupHost) awaitError(kind string) {
	h.t.Helper()
	harness.Eventually(h.t, "the job has the finding "+kind, func() bool { return slices.Contains(h.errors(), kind) })
}

func TestFailedBackupIsAFinding(t *testing.T) {
	t.Parallel()
	host := newBackupHost(t, "1h")

	host.sh("! " + host.command) // the directory does not exist
	if kinds := host.errors(); !slices.Contains(kinds, "task_attempt_failed") {
		t.Errorf("got the errors %v after a failed backup, want task_attempt_failed", kinds)
	}
	if out := host.sh("! doubledutch findings --details"); !strings.Contains(out, "no such file or directory") {
		t.Errorf("the findings do not say why the backup failed:\n%s", out)
	}

	host.backUp()
	host.sh("doubledutch restore --check backup/locks-?-??.backup")
	if kinds := host.errors(); len(kinds) > 0 {
		t.Errorf("got the errors %v after a successful backup, want none", kinds)
	}
}

func TestFullServerIsBackedUp(t *testing.T) {
	t.Parallel()
	host := newBackupHost(t, "1h")
	host.Address = harness.StartServer(t, harness.ServeCommand(program, "--volatile", "--max-locks", "1")).Address
	host.Env = nil
	host.sh("doubledutch acquire busy --ttl 1h")

	host.sh("mkdir backup; " + host.command)
	host.sh("doubledutch restore --check backup/locks-?-??.backup")
}

func TestMissedBackupIsAFinding(t *testing.T) {
	t.Parallel()
	host := newBackupHost(t, "1s")

	host.backUp()
	host.awaitError("task_overdue")
}

// A backup contains the running attempt that took it.
func TestBackupJobRecoversAfterARestore(t *testing.T) {
	t.Parallel()
	host := newBackupHost(t, "1h")
	host.Env = append(host.Env, "DOUBLEDUTCH_TTL=10s") // the test waits for the restored claim to expire
	host.backUp()

	dataDir := filepath.Join(t.TempDir(), "data")
	host.sh("doubledutch restore backup/*.backup --data-dir '" + dataDir + "'")
	host.Address = harness.StartServer(t, harness.ServeCommand(program, "--data-dir", dataDir)).Address
	host.awaitError("task_attempt_failed")

	host.backUp()
	if kinds := host.errors(); len(kinds) > 0 {
		t.Errorf("got the errors %v after the next backup, want none", kinds)
	}
}
