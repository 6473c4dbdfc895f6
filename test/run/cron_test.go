//go:build linux

package run

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// cronJob runs the crontab line of the guide, with other times and a script as its command.
type cronJob struct {
	*testing.T
	address, dir, line string
}

// newCronJob makes the test parallel, and returns its job.
func newCronJob(t *testing.T, script string) *cronJob {
	t.Helper()
	t.Parallel()
	return dueCronJob(t, script)
}

// dueCronJob returns a job that was due five minutes ago. Its script runs in an empty directory.
func dueCronJob(t *testing.T, script string) *cronJob {
	t.Helper()
	_, address := serve(t, "127.0.0.1:0")
	j := &cronJob{T: t, address: address, dir: t.TempDir(), line: guideLine(t)}
	if err := os.WriteFile(filepath.Join(j.dir, "job"), []byte("echo started >>starts\n"+script), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if pid := j.daemon(); pid > 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return j.dueAgo(5 * time.Minute)
}

// guideLine returns the arguments in the guide's crontab line, up to and including "--".
func guideLine(t *testing.T) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/guides/cron.md")
	line := regexp.MustCompile(`(?m)^ +\*/5 \* \* \* \* +doubledutch (.*) /usr/local/bin/nightly-job$`).FindSubmatch(guide)
	if line == nil {
		t.Fatalf("the guide has no crontab line: %v", err)
	}
	return string(line[1])
}

// set replaces the value of a flag in the line.
func (j *cronJob) set(flag, value string) *cronJob {
	j.Helper()
	old := regexp.MustCompile(flag + `[ =]("[^"]*"|\S+)`).FindString(j.line)
	if old == "" {
		j.Fatalf("the guide's line has no %s", flag)
	}
	j.line = strings.Replace(j.line, old, flag+"="+value, 1)
	return j
}

func (j *cronJob) dueAgo(d time.Duration) *cronJob {
	due := time.Now().UTC().Add(-d)
	return j.set("--cron", fmt.Sprintf(`"%d %d * * *"`, due.Minute(), due.Hour())).set("--timezone", "UTC")
}

// start passes the line to the shell, as cron does.
func (j *cronJob) start() *process {
	return start(j.T, []string{"sh", "-c", `cd "$0" && exec "$1" ` + j.line + " sh job", j.dir}, []string{"DOUBLEDUTCH_SERVER=http://" + j.address})
}

// call runs the line, and requires an exit code and a total number of starts. It returns what cron would mail.
func (j *cronJob) call(code, starts int) (mail string) {
	j.Helper()
	p := j.start()
	if gotCode, gotStarts := p.code(), strings.Count(j.read("starts"), "\n"); gotCode != code || gotStarts != starts {
		j.Fatalf("got exit code %d and %d starts, want %d and %d", gotCode, gotStarts, code, starts)
	}
	return p.out.String() + p.stderr.String()
}

// callWithLimit runs the line with a time limit, and returns its exit code. It returns an error if the
// script has not written the files within half of that time.
func (j *cronJob) callWithLimit(limit time.Duration, files ...string) (code int, err error) {
	j.Helper()
	latest := time.Now().Add(limit / 2)
	code = j.set("--max-runtime", limit.String()).start().code()
	for _, file := range files {
		if info, err := os.Stat(filepath.Join(j.dir, file)); err != nil || info.ModTime().After(latest) {
			return code, fmt.Errorf("the script did not write %q in time", file)
		}
	}
	return code, nil
}

// wantDone requires that the run has succeeded, and that another call does and prints nothing.
func (j *cronJob) wantDone(starts int) {
	j.Helper()
	if mail := j.call(0, starts); mail != "" || !strings.Contains(j.task("history"), "succeeded") {
		j.Errorf("the call printed %q, and the history is\n%s", mail, j.task("history"))
	}
}

func (j *cronJob) task(verb string) string {
	j.Helper()
	stdout, _ := command(j.T, j.address, 0, "task", verb, "nightly")
	return stdout
}

func (j *cronJob) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(j.dir, file))
	return string(text)
}

// daemon returns the process ID that the script has written to the file "pid", or 0.
func (j *cronJob) daemon() int {
	pid, _ := strconv.Atoi(strings.TrimSpace(j.read("pid")))
	return pid
}

func TestCronJobThatLeavesADaemonRunsOnce(t *testing.T) {
	for name, c := range map[string]struct{ tool, script string }{
		"gpg-agent": {"gpg-connect-agent", `gpg-connect-agent --homedir . 'getinfo pid' /bye | sed -n 's/^D //p' >pid`},
		"ssh-agent": {"ssh-agent", `eval "$(ssh-agent -s -a agent)"; echo $SSH_AGENT_PID >pid`},
		"one that prints": {"setsid", `setsid sh -c 'echo $$ >pid; trap "" PIPE; while sleep 0.1; do echo alive; done' &
			until [ -s pid ]; do sleep 0.05; done`},
	} {
		t.Run(name, func(t *testing.T) {
			prereq.Tool(t, c.tool)
			j := newCronJob(t, c.script)
			if j.call(0, 1); j.daemon() == 0 || syscall.Kill(j.daemon(), 0) != nil {
				t.Errorf("the daemon %q did not start, or was not left running", j.read("pid"))
			}
			j.wantDone(1)
		})
	}
}

// Without --leftover=leave, run waits for a daemon until the time limit.
func TestResultStandsIfOnlyADaemonReachesTheTimeLimit(t *testing.T) {
	for _, code := range []int{0, 3} {
		t.Run(fmt.Sprint("exit ", code), func(t *testing.T) {
			t.Parallel()
			stall.Repeat(t, 3*time.Second, func(limit time.Duration) error {
				j := dueCronJob(t, fmt.Sprint("setsid sh -c 'echo $$ >pid; exec sleep 600' & echo >exiting; exit ", code))
				got, err := j.set("--leftover", "wait").callWithLimit(limit, "pid", "exiting")
				if err == nil && (got != code || syscall.Kill(j.daemon(), 0) == nil) {
					t.Errorf("got exit code %d, want %d and a daemon that has not survived", got, code)
				}
				return err
			})
		})
	}
}

func TestCronJobIncludesItsBackgroundWork(t *testing.T) {
	j := newCronJob(t, `(sleep 1; echo done >result) &`)
	if j.call(0, 1); j.read("result") == "" {
		t.Error("run did not wait for the work")
	}
	j.wantDone(1)
}

func TestCronJobThatOverrunsFailsAndIsRetried(t *testing.T) {
	for name, c := range map[string]struct{ work, leftover string }{
		"in the foreground":        {"sleep 600", "leave"},
		"in the background":        {"sleep 600 >/dev/null 2>&1 &", "leave"},
		"in its own process group": {"timeout 600 sleep 600 &", "wait"},
		"in a session, as with su": {"setsid sh -c 'sleep 600 &'", "wait"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var j *cronJob
			stall.Repeat(t, 3*time.Second, func(limit time.Duration) error {
				j = dueCronJob(t, "[ -e again ] && exit; echo >again; "+c.work).set("--leftover", c.leftover).set("--retry-delay", "1ms")
				got, err := j.callWithLimit(limit, "again")
				if err == nil && got != exitcode.RunTimedOut {
					t.Fatalf("got exit code %d, want %d", got, exitcode.RunTimedOut)
				}
				return err
			})
			j.set("--max-runtime", "1h").call(0, 2)
			j.wantDone(2)
		})
	}
}

func TestCronJobThatStartsLateAfterAnEdit(t *testing.T) {
	j := newCronJob(t, "")
	j.dueAgo(20*time.Hour).call(0, 0)
	j.dueAgo(30*time.Minute).call(0, 1)
	if mail := j.dueAgo(15*time.Minute).call(0, 1); !strings.Contains(mail, "the job has just run") {
		t.Errorf("the skipped call printed %q", mail)
	}
	j.wantDone(1)
}

func TestAdvisedRetryRunsAFailedCronJobOnce(t *testing.T) {
	j := newCronJob(t, `echo "$DOUBLEDUTCH_TASK_SCHEDULED" >>times; [ -e again ] || { touch again; exit 9; }`)
	j.call(9, 1)
	j.call(0, 1)
	advised := regexp.MustCompile(`use "doubledutch ([^"]+)"`).FindStringSubmatch(j.task("show"))
	if advised == nil {
		t.Fatalf("there is no advice in\n%s", j.task("show"))
	}
	command(t, j.address, 0, strings.Fields(advised[1])...)
	j.call(0, 2)
	j.wantDone(2)
	if times := strings.Fields(j.read("times")); times[0] != times[1] || strings.Contains(j.task("history"), "open") {
		t.Errorf("the attempts were for %v, and the history is\n%s", times, j.task("history"))
	}
}

func TestTriggerSaysWhatElseWillRun(t *testing.T) {
	j := newCronJob(t, `[ -e again ] || { touch again; exit 9; }; until [ -e end ]; do sleep 0.05; done`)
	if j.call(9, 1); !strings.Contains(j.task("trigger"), "is pending, and will run as well") {
		t.Error("the trigger did not mention the retry")
	}
	j.start()
	harness.Eventually(t, "the manual run has started", func() bool { return strings.Count(j.read("starts"), "\n") == 2 })
	if got := j.task("trigger"); !strings.Contains(got, "will run once more") {
		t.Errorf("during an attempt, the trigger printed %q", got)
	}
}
