package cli_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// The test passes the command that the error advises to a shell.
func TestRejectedPauseAdvisesACommandThatWithdrawsTheManualRun(t *testing.T) {
	t.Parallel()
	const reason = `-it's "$(exit 1)"; echo \n # *`
	s := startServer(t, doubledutch(t, "--volatile"))

	for name, limit := range map[string][]string{"endless": nil, "limited": {"--for", "4h"}} {
		call := s.client("run", name, "--every", "3650d", "--", "echo", "ran")
		call.check(exitcode.OK, "ran")
		s.client(append([]string{"task", "pause", name, "--owner", "ann o'hara", "--reason=" + reason}, limit...)...).check(exitcode.OK, "")
		s.client("task", "trigger", name).check(exitcode.OK, "")

		rejection := s.client("task", "pause", name, "--for", "2s").check(exitcode.Failure, "stays paused")
		_, advised, _ := strings.Cut(rejection.stderr, "To withdraw it, use: ")
		shell := exec.CommandContext(t.Context(), "sh", "-c", `doubledutch() { "$0" "$@"; }; `+advised, os.Args[0])
		shell.Env = s.client("task").command(t.Context()).Env
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%q has failed with %v: %s", advised, err, out)
		}

		if out := call.check(exitcode.OK, "").out; out != "" {
			t.Errorf("after %q, the job has printed %q", advised, out)
		}
		_, shown := s.rest("GET", "/v1/tasks/"+name, "")
		pause, _ := shown["paused"].(map[string]any)
		if pause["by"] != "ann o'hara" || pause["reason"] != reason || (pause["until"] == nil) != (limit == nil) {
			t.Errorf("after %q, the pause is %v", advised, pause)
		}
	}
}
