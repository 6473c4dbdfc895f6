package cli_test

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestOutdatedRevisionIsSkipped(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	deploy := func(revision string) *program {
		return s.client("run", "--once", "prod", "--revision", revision, "--", "echo", "deployed", revision)
	}
	deploy("41").check(exitcode.OK, "deployed 41")
	deploy("43").check(exitcode.OK, "deployed 43")
	if got := deploy("42").check(exitcode.OK, "revision 43 of the task has already started"); got.out != "" {
		t.Errorf("an outdated revision printed %q, want nothing", got.out)
	}
	s.client("task", "claim", "prod", "--revision", "42").check(exitcode.TaskDone, "outdated: revision 43")
	s.client("task", "show", "prod").check(exitcode.OK, "REVISION  43\n")
	s.client("task", "ls").check(exitcode.OK, " 43\n")
	s.client("run", "--once", "prod", "--revision", "42", "--skipped-exit-code", "75", "--", "true").check(75, "outdated")
	s.client("task", "history", "prod").check(exitcode.OK, "revision 42  outdated")
	s.client("task", "forget", "prod").check(exitcode.OK, "")
	deploy("42").check(exitcode.OK, "deployed 42")
}

func TestRevisionUsageErrors(t *testing.T) {
	for want, args := range map[string][]string{
		"--revision needs a task":   {"run", "db", "--revision=1", "--", "true"},
		"warn needs --revision":     {"run", "db", "--if-lock-denied=warn", "--", "true"},
		"--at-least need a task":    {"run", "db", "--at-least=1h", "--", "true"},
		"--overdue-after needs":     {"run", "--once=t", "--overdue-after=1h", "--", "true"},
		"--revision and a schedule": {"run", "--once=t", "--revision=1", "--every=1h", "--", "true"},
		`"" is not a whole number`:  {"run", "--once=t", "--revision", "", "--", "true"},
		"--revision and --at-least": {"task", "claim", "t", "--revision=1", "--at-least=1h"},
	} {
		doubledutch(t, args...).check(exitcode.Usage, want)
	}
}
