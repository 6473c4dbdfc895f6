package cli_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestDeploymentEndsOnlyItsOwnPause(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("run", "job", "--every", "3650d", "--", "true").check(exitcode.OK, "")
	s.client("task", "pause", "job", "--owner", "ann", "--reason", "bad data").check(exitcode.OK, "until it is resumed")
	for _, build := range []string{"build 1", "build 2"} {
		s.client("task", "pause", "job", "--owner", "deploy", "--for", "30m", "--reason", build).
			check(exitcode.OK, "; another pause lasts until it is resumed")
	}
	for _, reason := range []string{"bad data", "build 1", "build 2"} {
		s.client("task", "show", "job").check(exitcode.OK, reason)
	}
	s.client("task", "trigger", "job").check(exitcode.Failure, "3 pauses")

	s.client("task", "resume", "job", "--owner", "deploy").check(exitcode.Failure, "you have 2 pauses")
	s.client("task", "resume", "job", "--owner", "deploy", "--reason", "build 1").check(exitcode.Failure, "Your pause has ended")
	s.client("task", "resume", "job", "--all", "--reason", "build 2").check(exitcode.Usage, "")
	s.client("task", "resume", "job", "--all").check(exitcode.OK, `resumed "job"`)
}

// At cluster version 13, a shorter pause is rejected. The test passes the command that the error
// advises to a shell.
func TestRejectedPauseAdvisesACommandThatWithdrawsTheManualRun(t *testing.T) {
	t.Parallel()
	const reason = `-it's "$(exit 1)"; echo \n # *`
	s := startWithMaxVersion(t, "13", "--volatile")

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

// advisedFlags returns the flags that a hint advises for a command.
func advisedFlags(t *testing.T, hint, command string) []string {
	t.Helper()
	_, rest, found := strings.Cut(hint, `use "doubledutch `+command+`" with "`)
	if !found {
		t.Fatalf("%q does not advise %s", hint, command)
	}
	flags, _, _ := strings.Cut(rest, `"`)
	return strings.Fields(flags)
}

func TestEndingADeadRunAtOnceNamesItsOtherLease(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	commands := map[string][]string{"task stop": stopJob, "break": {"break", "job", "--reason", "it is dead", "--yes"}}
	isHeld := func() (lock, task bool) {
		_, shownLock := s.rest("GET", "/v1/locks/job", "")
		_, shownTask := s.rest("GET", "/v1/tasks/job", "")
		holders, _ := shownLock["holders"].([]any)
		return len(holders) > 0, shownTask["status"] == "running"
	}

	for first, second := range map[string]string{"task stop": "break", "break": "task stop"} {
		s.client("task", "claim", "job", "--ttl", "1h", "--owner", "dead").acquired()
		s.client("acquire", "job", "--ttl", "1h", "--owner", "dead").acquired()

		hint := s.client(slices.Concat(commands[first], []string{"--now"})...).check(exitcode.OK, "dead still").stderr
		if lock, task := isHeld(); lock == task {
			t.Fatalf("after %s, the lock is held: %v, and the task: %v", first, lock, task)
		}

		last := s.client(slices.Concat(commands[second], advisedFlags(t, hint, second))...).check(exitcode.OK, "")
		if lock, task := isHeld(); lock || task || strings.Contains(last.stderr, "still") {
			t.Errorf("after %s, the lock is held: %v, and the task: %v; it has printed %q", second, lock, task, last.stderr)
		}
	}
}

func TestEndingADeadRunAtOncePointsToNoLiveClient(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	wantNoHint := func(args ...string) {
		t.Helper()
		s.client("acquire", "job", "--ttl", "1h", "--owner", "holder").acquired()
		r := s.client(append(args, "job", "--now", "--reason", "it is dead", "--yes")...).check(exitcode.OK, "")
		if strings.Contains(r.stderr, "is dead, use") {
			t.Errorf("%v has printed %q", args, r.stderr)
		}
	}

	s.client("task", "claim", "job", "--ttl", "1h", "--owner", "another").acquired()
	wantNoHint("break")
	wantNoHint("task", "stop")
}

// The lock has another name than the job, so only the finding leads to it.
func TestAdviceForABlockedRetryStartsIt(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("task", "claim", "job", "--every", "3650d", "--ttl", "1h").acquired()
	s.client("acquire", "db", "--ttl", "1h", "--owner", "dead").acquired()
	s.stopJob("--now").check(exitcode.OK, "")

	call := s.client("run", "db", "--once", "job", "--every", "3650d", "--if-busy=skip", "--", "echo", "retried")
	call.check(exitcode.OK, "")
	shown := s.client("task", "show", "job").check(exitcode.OK, "could not start the retry: \"the lock is held by dead")
	flags := advisedFlags(t, strings.Join(strings.Fields(shown.out), " "), "break")

	listing := strings.Split(s.client("ls").check(exitcode.OK, "dead").out, "\n")
	flags[slices.Index(flags, "N")] = strings.Fields(listing[1])[slices.Index(strings.Fields(listing[0]), "TOKEN")]
	s.client(append([]string{"break", "db", "--reason", "it is dead", "--yes"}, flags...)...).check(exitcode.OK, "broke")
	call.check(exitcode.OK, "retried")
}
