package cli_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestRestoreListsTheTasksThatMayHaveRun(t *testing.T) {
	t.Parallel()
	lost := startServer(t, doubledutch(t, "--volatile"))
	run := func(s *server) result {
		return s.client("run", "--once", "payout", "--every", "3650d", "--at-most-once", "--", "echo", "paid").run()
	}
	run(lost)
	lost.client("task", "trigger", "payout").check(exitcode.OK, "")
	file, _ := lost.backUp()

	doubledutch(t, "restore", file, "--data-dir", filepath.Join(t.TempDir(), "text")).check(exitcode.OK, "settle it.\n  \"payout\"\n\nThis machine's clock, which shows 20")
	dir := filepath.Join(t.TempDir(), "json")
	var report struct {
		MayHaveRun []string `json:"may_have_run"`
	}
	out := doubledutch(t, "restore", file, "--data-dir", dir, "--json").check(exitcode.OK, "").out
	if err := json.Unmarshal([]byte(out), &report); err != nil || !slices.Equal(report.MayHaveRun, []string{"payout"}) {
		t.Errorf("got %s, %v; want payout in may_have_run", out, err)
	}

	successor := startServer(t, doubledutch(t, "--data-dir", dir))
	if got := run(successor); got.out != "" {
		t.Errorf("the manual run was repeated, and printed %q", got.out)
	}
	_, shown := successor.rest("GET", "/v1/tasks/payout", "")
	successor.client("task", "settle", "payout", "retry", "--token", fmt.Sprintf("%.0f", shown["token"])).check(exitcode.OK, "")
	if got := run(successor); got.out != "paid\n" {
		t.Errorf("the retry printed %q and %q", got.out, got.stderr)
	}
}
