package cli_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// acquireAndBreak acquires a lock, breaks it, and returns its lock key.
func (r *server) acquireAndBreak(name string) (key string) {
	r.t.Helper()
	key = strings.TrimSpace(r.client("acquire", name, "--ttl", "1h", "--owner", "worker").check(exitcode.OK, "").out)
	r.client("break", name, "--yes", "--now", "--by", "ops", "--reason", "gone").check(exitcode.OK, "broke")
	return key
}

// audited checks that the audit log contains exactly one break of each named lock.
func audited(t *testing.T, path string, names ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) != len(names) {
		t.Fatalf("%s has %q, want breaks of %v", path, lines, names)
	}
	for i, name := range names {
		var l struct{ Action, Name, Owner, Outcome string }
		if err := json.Unmarshal([]byte(lines[i]), &l); err != nil || l.Action != "break" || l.Name != name || l.Owner != "ops" || l.Outcome != "done" {
			t.Errorf("%s, want a break of %s (%v)", lines[i], name, err)
		}
	}
}

// The server is killed right after it has responded.
func TestAuditLogSurvivesAKill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "audit")
	start := func() *server {
		return startServer(t, doubledutch(t, "--data-dir", filepath.Join(dir, "data"), "--audit-log", path))
	}
	r := start()
	key := r.acquireAndBreak("a")
	r.stop(syscall.SIGKILL)
	audited(t, path, "a")

	r = start()
	r.client("renew", "a", key).check(exitcode.NotHeld, "gone")
	r.acquireAndBreak("b")
	audited(t, path, "a", "b")
	if text, err := os.ReadFile(path); err != nil || strings.Contains(string(text), key) {
		t.Errorf("the key is in the audit log (%v)", err)
	}
}

func TestSIGHUPReopensTheAuditLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	r := startServer(t, doubledutch(t, "--volatile", "--audit-log", path))
	r.acquireAndBreak("a")
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	r.acquireAndBreak("b")
	r.sendSIGHUP("reloaded certificates and keys after SIGHUP", 1)
	r.acquireAndBreak("c")
	audited(t, path+".1", "a", "b")
	audited(t, path, "c")

	// If the new file cannot be opened, the old one stays in use.
	if err := os.Rename(path, path+".2"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	r.sendSIGHUP("the old file stays in use", 1)
	r.acquireAndBreak("d")
	audited(t, path+".2", "c", "d")
}

func TestAuditLogThatCannotBeOpened(t *testing.T) {
	doubledutch(t, "serve", "--volatile", "--listen", "127.0.0.1:0", "--audit-log", filepath.Join(t.TempDir(), "nowhere", "audit")).
		check(exitcode.Usage, "--audit-log: open ")
}
