package cli_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestFindingsExitCodeSaysWhetherToAct(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("findings").check(exitcode.OK, "No problems found.")
	key := strings.TrimSpace(s.client("task", "claim", "report", "--max-attempts", "1").check(exitcode.OK, "").out)
	s.client("task", "fail", "report", key, "--error", "disk full").check(exitcode.OK, "")
	if r := s.client("findings").check(exitcode.NeedsAction, "error  Task failed  report  "); r.stderr != "" || !strings.Contains(r.out, "disk full") {
		t.Errorf("got %q and %q", r.out, r.stderr)
	}
	s.client("findings", "--details").check(exitcode.NeedsAction, "doubledutch task settle")
	s.client("findings", "--json").check(exitcode.NeedsAction, `"id": "task_failed:report"`)
	s.client("findings", "--for", "1m").check(exitcode.Usage, "--for needs --watch")
}
