package cli_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

func TestTaskCommands(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("task", "show", "job").check(exitcode.Failure, `no record of the task "job"`)
	r := s.client("task", "claim", "job", "--max-attempts", "2", "--owner", "one", "--ttl", "1h").check(exitcode.OK, `claimed "job": fencing token `)
	key := strings.TrimSpace(r.out)
	if len(key) != 32 {
		t.Errorf("standard output is %q, want the key alone", r.out)
	}
	if r = s.client("task", "claim", "job", "--owner", "two").check(exitcode.Held, "the task is running, attempt 1 by one"); r.out != "" {
		t.Errorf("a rejected claim printed %q", r.out)
	}
	s.client("task", "renew", "job", "-", "--progress", "half").withStdin(key).check(exitcode.OK, `renewed "job": expires in `)
	s.client("task", "show", "job").check(exitcode.OK, "half")
	s.client("task", "complete", "job", testKey("x")).check(exitcode.NotHeld, "does not hold the claim")
	s.client("task", "fail", "job", key, "--error", "disk").check(exitcode.OK, `failed "job": it is open now`)
	key = strings.TrimSpace(s.client("task", "claim", "job", "--max-attempts", "2").check(exitcode.OK, "attempt 2").out)
	s.client("task", "complete", "job", key, "--result", "all of it").check(exitcode.OK, `completed "job"`)
	s.client("task", "claim", "job").check(exitcode.TaskDone, "the task is done by ")
	s.client("task", "claim", "job", "--json").check(exitcode.TaskDone, `"result": "all of it"`)
	if r = s.client("task", "show", "--result", "job").check(exitcode.OK, ""); r.out != "all of it\n" {
		t.Errorf("the result is %q", r.out)
	}
	s.client("task", "ls").check(exitcode.OK, "job   done")
	s.client("task", "ls", "no/", "--json").check(exitcode.OK, `"tasks": []`)
	s.client("task", "forget", "job").check(exitcode.OK, `forgot "job"`)
	s.client("task", "claim", "once", "--max-attempts", "1", "--key", testKey("once")).check(exitcode.OK, "claimed")
	s.client("task", "fail", "once", testKey("once")).check(exitcode.OK, "it is failed now")
	s.client("task", "claim", "once").check(exitcode.TaskFailed, "the task has failed")
	_, a := s.rest("GET", "/v1/tasks/once", "")
	token, _ := a["token"].(float64)
	s.client("task", "settle", "once", "retry", "--token", strconv.Itoa(int(token))).check(exitcode.OK, `settled "once": it is open now`)
	s.client("task", "claim", "slot", "--every", "1h", "--at-least", "1m").check(exitcode.OK, "claimed")
	s.client("task", "claim", "slot", "--cron", "x").check(exitcode.Failure, "cron")
	cron := lateCron()
	s.client("task", "claim", "new", "--cron", cron).check(exitcode.TaskDone, "not run: the run of ")
	for range 2 {
		if r = s.client("run", "--cron", cron, "backup-job", "--", "false").check(exitcode.OK, ""); r.out+r.stderr != "" {
			t.Errorf("a skipped run printed %q, which cron would send by mail", r.out+r.stderr)
		}
	}
	s.client("task", "ls", "backup-job").check(exitcode.OK, "backup-job  awaiting first run")
	s.client("run", "--verbose", "--cron", cron, "backup-job", "--", "false").check(exitcode.OK, "not run: the run of ")
	s.client("task", "claim", "yearly", "--cron", "0 0 1 1 *", "--start-within", "366d").check(exitcode.OK, "claimed")
	s.client("task", "claim", "late", "--every", "365d", "--start-within", "1ms").check(exitcode.TaskDone, "not run: the run of ")
	s.client("task", "claim", "job", "--start-within", "1h").check(exitcode.Usage, "--start-within needs a schedule")
	s.client("task", "claim", "..").check(exitcode.Usage, `".." is not a valid name`)
}

func TestPauseAndTrigger(t *testing.T) {
	t.Parallel()
	audit := t.TempDir() + "/audit.log"
	s := startServer(t, doubledutch(t, "--volatile", "--audit-log", audit))
	call := func(want string) {
		t.Helper()
		if r := s.client("run", "job", "--every", "3650d", "--", "sh", "-c", "echo ran").check(exitcode.OK, ""); r.out+r.stderr != want {
			t.Errorf("the call printed %q, want %q", r.out+r.stderr, want)
		}
	}
	s.client("task", "pause", "job").check(exitcode.Failure, "no record")
	s.client("run", "job", "--every", "3650d", "--", "false").check(1, "")
	s.client("task", "pause", "job", "--for", "4h", "--reason", "upgrade", "--owner", "ada").check(exitcode.OK, `paused "job" until 2`)
	call("")
	s.client("task", "ls").check(exitcode.OK, "job   paused")
	s.client("task", "trigger", "job", "--owner", "bo").check(exitcode.OK, `triggered "job"`)
	call("ran\n")
	s.client("task", "resume", "job", "--owner", "ada").check(exitcode.OK, `resumed "job"`)
	call("")
	s.client("task", "history", "job").check(exitcode.OK, "manual run, triggered by bo")
	s.client("task", "history", "job").check(exitcode.OK, "resumed it: upgrade")
	s.client("run", "--once", "pay", "--max-attempts", "1", "--", "false").check(1, "")
	s.client("task", "settle", "pay", "done", "--token", "999").check(exitcode.Failure, "999")
	s.client("task", "forget", "job").check(exitcode.OK, "forgot")
	lines, err := os.ReadFile(audit)
	for _, want := range []string{
		`"action":"pause_task","name":"job","detail":"for 14400 seconds"`, `"owner":"ada","reason":"upgrade"`, "trigger_task", "resume_task",
		`"action":"settle_task","name":"pay","detail":"done, fencing token 999"`, `"action":"forget_task","name":"job"`,
	} {
		if !bytes.Contains(lines, []byte(want)) {
			t.Errorf("the audit log lacks %s: %s %v", want, lines, err)
		}
	}
}

func TestVerify(t *testing.T) {
	s := startServer(t, doubledutch(t, "--volatile"))
	token := s.acquire("db", testKey("db"), "")
	s.client("verify", "db", strconv.FormatUint(token, 10)).check(exitcode.OK, "holds")
	s.client("verify", "db", strconv.FormatUint(token, 10), "--json").check(exitcode.OK, `"valid": true`)
	s.client("verify", "db", "9007199254740991").check(exitcode.NotHeld, "does not hold")
}

func TestAcquireSeveralLocks(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, `{"key":"`+aKey+`","token":7,"ttl":30,"expires_in":29,"names":[{"name":"a"},{"name":"b"}],"waited":0}`))
	doubledutch(t, "acquire", "a,b", "-s", "--key", aKey, "--owner", "o", "--server", url).check(exitcode.OK, `acquired "a,b": fencing token 7`)
	if req := <-requests; req.uri != "/v1/locks" || req.body != `{"names":[{"name":"a","mode":"shared"},{"name":"b","mode":"shared"}],"key":"`+aKey+`","owner":"o"}` {
		t.Errorf("sent %s to %s", req.body, req.uri)
	}
	doubledutch(t, "acquire", "a,b", "--one-name", "--server", url).check(exitcode.OK, "acquired")
	if req := <-requests; req.uri != "/v1/locks/a%2Cb" && req.uri != "/v1/locks/a,b" {
		t.Errorf("sent to %s", req.uri)
	}
	url, _ = fakeServer(t, respondWith(409, problemType, `{"code":"held","name":"b","holder":{"owner":"x","expires_in":9}}`))
	doubledutch(t, "acquire", "a,b", "--server", url).check(exitcode.Held, `"b" is held by x`)
	doubledutch(t, "acquire", "a,,b", "--server", url).check(exitcode.Usage, "empty")
	doubledutch(t, "acquire", "a,a", "--server", url).check(exitcode.Usage, "twice")
	url, _ = fakeServer(t, respondWith(409, problemType, `{"code":"deadlock","cycle":[{"owner":"a","waits_for":"x","held_by":"b"},{"owner":"b","waits_for":"y","held_by":"","queued":true}]}`))
	doubledutch(t, "acquire", "x", "--server", url).check(exitcode.Held, "the request would cause a deadlock; a waits for x, held by b; b waits for y, behind -")
}

func TestElection(t *testing.T) {
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("leader", "scheduler").check(exitcode.NotHeld, `election "scheduler" has no leader`)
	var out harness.Output
	watching := s.client("leader", "scheduler", "--watch").command(t.Context())
	watching.Stdout = &out
	if err := watching.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "no leader is reported", func() bool { return strings.HasPrefix(out.String(), "-\n") })
	campaign := s.client("elect", "scheduler", "--owner", "one", "--value", "here", "--ttl", "1h", "--json").command(t.Context())
	var printed, stderr harness.Output
	campaign.Stdout, campaign.Stderr = &printed, &stderr
	if err := campaign.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the leader is reported", func() bool { return strings.Contains(out.String(), "\tone\there\n") })
	s.client("leader", "scheduler").check(exitcode.OK, "\tone\there\n")
	for _, field := range []string{`"owner": "one"`, `"take": 0`, `"permits": null`} {
		s.client("leader", "scheduler", "--json").check(exitcode.OK, field)
	}
	var grant struct{ Key string }
	harness.Eventually(t, "the grant is printed", func() bool { return json.Unmarshal([]byte(printed.String()), &grant) == nil })
	if err := campaign.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := campaign.Wait(); err != nil {
		t.Errorf("%v: %s", err, stderr.String())
	}

	// The leader's work may have received the same signal, and still be running.
	s.client("leader", "scheduler").check(exitcode.OK, "\tone\there\n")
	s.client("release", "scheduler", grant.Key).check(exitcode.OK, "")
	harness.Eventually(t, "the resignation is reported", func() bool { return strings.HasSuffix(out.String(), "here\n-\n") })
	if err := watching.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	_ = watching.Wait()
	if code := watching.ProcessState.ExitCode(); code != exitcode.Interrupted {
		t.Errorf("watching exited with %d", code)
	}
}

// A failed renewal right after the election does not end the leadership.
func TestElectionSurvivesARestart(t *testing.T) {
	var renewals atomic.Int32
	url, _ := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", jsonType)
		if strings.HasSuffix(r.URL.Path, "/renew") {
			switch renewals.Add(1) {
			case 1:
				w.WriteHeader(503)
				return
			case 2:
				_, _ = io.WriteString(w, `{"results":[{"status":200,"expires_in":30}]}`)
				return
			}
			_, _ = io.WriteString(w, `{"results":[{"status":404,"code":"not_held","detail":"The lease has expired."}]}`)
			return
		}
		_, _ = io.WriteString(w, `{"name":"scheduler","key":"`+r.Header.Get(requestKeyHeader)+`","token":7,"ttl":0.3,"expires_in":30}`)
	})
	r := doubledutch(t, "elect", "scheduler", "--ttl", "0.3s", "--server", url).check(exitcode.NotHeld, "The lease has expired.")
	if r.out != "7\n" || renewals.Load() != 3 {
		t.Errorf("unexpected output %q after %d renewals", r.out, renewals.Load())
	}
}

// The process that acts as the leader learns of a force-release only when elect exits. A release
// would let the next leader start beside it.
func TestElectLeavesAForceReleasedLeaseToExpire(t *testing.T) {
	t.Parallel()
	url, requests := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && r.URL.Path == "/v1/locks/scheduler" {
			w.Header().Set("Content-Type", jsonType)
			_, _ = io.WriteString(w, `{"name":"scheduler","key":"`+r.Header.Get(requestKeyHeader)+`","token":7,"ttl":0.03,"expires_in":30}`)
			return
		}
		w.Header().Set("Content-Type", problemType)
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"code":"broken","detail":"An operator has force-released the lease."}`)
	})

	doubledutch(t, "elect", "scheduler", "--server", url).check(exitcode.NotHeld, "force-released")
	for len(requests) > 0 {
		if request := <-requests; request.method == http.MethodDelete {
			t.Errorf("elect released its lease: %+v", request)
		}
	}
}

// campaign is a running "elect" for the election "e".
type campaign struct {
	cmd    *exec.Cmd
	output *os.File // its standard output and standard error, after the fencing token
}

// elect starts a campaign, and waits until it has won. That fails if the machine is too slow for the TTL.
func (r *server) elect(ttl time.Duration, flags ...string) (*campaign, error) {
	r.t.Helper()
	output, input, err := os.Pipe()
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
	c := &campaign{r.client(append([]string{"elect", "e", "--ttl", ttl.String()}, flags...)...).command(ctx), output}
	c.cmd.Stdout, c.cmd.Stderr = input, input
	if err := errors.Join(c.cmd.Start(), input.Close()); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { cancel(); c.code(); _ = output.Close() })
	if line := c.readLine(); !regexp.MustCompile(`^\d+\n$`).MatchString(line) {
		return nil, fmt.Errorf("elect printed %q, want the fencing token", line)
	}
	return c, nil
}

// readLine reads no more than one line.
func (c *campaign) readLine() string {
	line, _ := bufio.NewReader(iotest.OneByteReader(c.output)).ReadString('\n')
	return line
}

// code waits for the campaign to exit.
func (c *campaign) code() int {
	_ = c.cmd.Wait()
	return c.cmd.ProcessState.ExitCode()
}

// askLeader starts a server and a campaign, and asks the leader to resign. It learns of that with its
// next renewal.
func askLeader(t *testing.T, ttl time.Duration, onAsk string, before func(*campaign)) (*server, *campaign, error) {
	t.Helper()
	s := startServer(t, doubledutch(t, "--volatile"))
	c, err := s.elect(ttl, "--on-ask", onAsk)
	if err != nil {
		return nil, nil, err
	}
	before(c)
	if r := s.client("ask", "e", "--reason", "failback").run(); r.code != exitcode.OK || !strings.Contains(r.out+r.stderr, "asked") {
		return nil, nil, fmt.Errorf("cannot ask the leader: %+v", r)
	}
	return s, c, nil
}

func TestElectExitsWhenLeadershipIsLost(t *testing.T) {
	t.Parallel()
	stall.Repeat(t, 300*time.Millisecond, func(ttl time.Duration) error {
		s := startServer(t, doubledutch(t, "--volatile"))
		c, err := s.elect(ttl)
		if err != nil {
			return err
		}
		s.stop(os.Interrupt)
		if code := c.code(); code != exitcode.NotHeld {
			t.Errorf("unexpected exit code %d", code)
		}
		return nil
	})
}

func TestElectReactsToAsk(t *testing.T) {
	t.Parallel()
	for onAsk, want := range map[string]int{"warn": exitcode.OK, "resign": exitcode.NotHeld} {
		t.Run(onAsk, func(t *testing.T) {
			t.Parallel()
			stall.RepeatIfStalled(t, 4*time.Second, func(ttl time.Duration) error {
				s, c, err := askLeader(t, ttl, onAsk, func(*campaign) {})
				if err != nil {
					return err
				}
				if line := c.readLine(); !strings.Contains(line, "failback") {
					return fmt.Errorf("elect printed %q, want the reason", line)
				}
				if onAsk == "warn" {
					_ = c.cmd.Process.Signal(os.Interrupt)
				}
				if code := c.code(); code != want {
					return fmt.Errorf("got exit code %d, want %d: %s", code, want, c.readLine())
				}
				s.client("acquire", "e", "--wait", "1h").check(exitcode.OK, "acquired")
				history := s.client("history", "e", "--json").check(exitcode.OK, "").out
				if !strings.Contains(history, `"end": "expired"`) {
					t.Errorf("the lease was not left to expire: %s", history)
				}
				return nil
			})
		})
	}
}

// A script may read the fencing token with "elect 2>&1 | head -n 1".
func TestElectOutlivesTheReaderOfItsOutput(t *testing.T) {
	t.Parallel()
	stall.Repeat(t, 4*time.Second, func(ttl time.Duration) error {
		_, c, err := askLeader(t, ttl, "resign", func(c *campaign) { _ = c.output.Close() })
		if err == nil && c.code() != exitcode.NotHeld {
			t.Errorf("got %v, want exit code %d", c.cmd.ProcessState, exitcode.NotHeld)
		}
		return err
	})
}

func TestWatch(t *testing.T) {
	s := startServer(t, doubledutch(t, "--volatile"))
	var locks, tasks harness.Output
	for _, w := range []struct {
		out  *harness.Output
		args []string
	}{{&locks, []string{"watch", "d", "--prefix"}}, {&tasks, []string{"watch", "--tasks", "--json"}}} {
		cmd := s.client(w.args...).command(t.Context())
		cmd.Stdout = w.out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	}
	n := 0
	// watch does not report when it is subscribed, so keep generating events.
	harness.Eventually(t, "both watchers have printed an event", func() bool {
		n++
		s.rest("POST", "/v1/locks/db"+strconv.Itoa(n), `{"owner":"me"}`)
		s.rest("POST", "/v1/tasks/t"+strconv.Itoa(n), `{"owner":"me"}`)
		return strings.Contains(locks.String(), `granted  db`) && strings.Contains(tasks.String(), `"event":"task_claimed","data":{"name":"t`)
	})

	// Events arrive in order, so the first two would be printed before the third.
	s.rest("POST", "/v1/tasks/daily", `{"owner":"me"}`)
	s.rest("POST", "/v1/locks/unrelated", `{"owner":"me"}`)
	s.rest("POST", "/v1/locks/done", `{"owner":"me"}`)
	harness.Eventually(t, "the last grant is printed", func() bool { return strings.Contains(locks.String(), "granted  done") })
	if strings.Contains(locks.String(), "unrelated") {
		t.Errorf("watching the prefix d printed %s", locks.String())
	}

	if strings.Contains(locks.String(), "task_") || !strings.Contains(locks.String(), `owner="me"`) {
		t.Errorf("watching locks printed %s", locks.String())
	}
	s.client("watch", "--prefix").check(exitcode.Usage, "--prefix needs a name")
}

// lateCron returns a daily schedule that was due six to seven hours ago.
func lateCron() string {
	return fmt.Sprintf("0 %d * * *", time.Now().UTC().Add(-6*time.Hour).Hour())
}

func TestShowSaysThatANewJobIsWaitingForItsFirstRun(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("run", "--cron", lateCron(), "new", "--", "true").check(exitcode.OK, "")

	s.client("task", "show", "new").check(exitcode.OK, "new: the job is waiting for its first run\n")
	s.client("task", "show", "new", "--json").check(exitcode.OK, `"result": "not run: the run of `)
	s.client("task", "show", "new", "--result").check(exitcode.TaskDone, "not run: the run of ")
}

func TestShowDescribesANewJobThatAnOperatorHasChanged(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	for action, want := range map[string]string{
		"pause":   "the job is paused, and has not run yet",
		"trigger": "the job is waiting for its first run",
	} {
		s.client("run", "--cron", lateCron(), action, "--", "true").check(exitcode.OK, "")
		s.client("task", action, action).check(exitcode.OK, "")

		s.client("task", "show", action).check(exitcode.OK, action+": "+want+"\n")
	}
}

func TestShowExplainsTheSkippedRunOfAJobThatIsNotNew(t *testing.T) {
	t.Parallel()
	for name, earlierRun := range map[string]struct {
		command string
		code    int
	}{"after a success": {"true", exitcode.OK}, "after a failure": {"false", 1}} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, doubledutch(t, "--volatile"))
			s.client("run", "--every", "3650d", "--overdue-after", "365d", "job", "--", earlierRun.command).check(earlierRun.code, "")
			s.client("run", "--cron", lateCron(), "job", "--", "true").check(exitcode.OK, "")

			s.client("task", "show", "job").check(exitcode.OK, "job: not run: the run of ")
		})
	}
}

func TestSkippedTaskIsPrintedAsTheServerReportsIt(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))

	for _, out := range []string{
		s.client("task", "claim", "new", "--cron", lateCron(), "--json").check(exitcode.TaskDone, `"skipped": true`).out,
		s.client("task", "show", "new", "--json").check(exitcode.OK, `"skipped": true`).out,
		s.client("task", "ls", "--json").check(exitcode.OK, `"skipped": true`).out,
	} {
		if strings.Contains(out, `"token"`) {
			t.Errorf("a run without an attempt has a fencing token:\n%s", out)
		}
	}
}
