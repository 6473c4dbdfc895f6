package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestMisplacedLockKeyIsExplainedAndNeverPrinted(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	key := strings.TrimSpace(s.client("acquire", "--ttl", "1h", "db").check(exitcode.OK, "").out)
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"release KEY db", exitcode.Failure, "doubledutch release NAME KEY"},
		{"renew KEY", exitcode.Usage, "doubledutch renew NAME KEY"},
		{"task complete KEY job", exitcode.Failure, "doubledutch task complete NAME KEY"},
		{"release other KEY", exitcode.NotHeld, "does not hold the lock with this name"},
		{"show db KEY", exitcode.Usage, "unexpected argument <a lock key>"},
		{"verify db KEY", exitcode.Usage, `"<a lock key>" is not a whole number`},
		{"renew db --ttl=KEY", exitcode.Usage, "--ttl"},
	} {
		r := s.client(strings.Fields(strings.ReplaceAll(c.line, "KEY", key))...).check(c.code, c.want)
		if strings.Contains(r.out+r.stderr, key) {
			t.Errorf("%q prints the lock key", c.line)
		}
	}
}

func TestShowPointsToTheTaskOfTheSameName(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	if r := s.client("show", "nightly").check(exitcode.OK, "free"); r.stderr != "" {
		t.Errorf("without a task, show prints %q", r.stderr)
	}
	s.client("task", "claim", "nightly").check(exitcode.OK, "")
	s.client("show", "nightly").check(exitcode.OK, `"doubledutch task show"`)
}

func TestRevisionErrorsStateTheRealRange(t *testing.T) {
	t.Parallel()
	for _, revision := range []string{"3f2a9c1", "0", "9007199254740992"} {
		doubledutch(t, "task", "claim", "job", "--revision", revision).check(exitcode.Usage, "from 1 to 9007199254740991")
	}
}

func TestPathInPlaceOfTheAPIKey(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte("correct-horse-battery-staple\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, doubledutch(t, "--volatile", "--api-key-file", file))
	s.client("ls").withEnv("DOUBLEDUTCH_API_KEY="+file).check(exitcode.Failure, "DOUBLEDUTCH_API_KEY_FILE")
}

func TestClusterThatIsDownGetsOneLinePerAddress(t *testing.T) {
	t.Parallel()
	want := "doubledutch: no server is available\n"
	r := doubledutch(t, "ls", "--server", strings.Join(closedAddress, ",")).check(exitcode.Unavailable, want)
	for _, address := range closedAddress {
		if line := "\n  cannot reach " + address + ": connection refused\n"; !strings.Contains(r.stderr, line) {
			t.Errorf("got %q, want the line %q", r.stderr, line)
		}
	}
}
