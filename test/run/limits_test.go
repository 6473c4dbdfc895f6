//go:build linux

package run

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// command runs the binary against a server, and requires an exit code.
func command(t *testing.T, address string, code int, args ...string) (stdout, stderr string) {
	t.Helper()
	p := start(t, nil, []string{"DOUBLEDUTCH_SERVER=http://" + address}, args...)
	if got := p.code(); got != code {
		t.Fatalf("%v: got exit code %d, want %d", args, got, code)
	}
	return p.out.String(), p.stderr.String()
}

func TestMaxRuntimeEndsAllProcesses(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	// The command exits with 0 on SIGTERM, and its detached child ignores the signal.
	script := `trap "" TERM; setsid sleep 600 & echo $! >"$0"; trap "exit 0" TERM; wait`
	for _, target := range [][]string{{"--once", "job"}, {"db", "--leftover=leave"}} {
		stall.Repeat(t, time.Second, func(limit time.Duration) error {
			file, want := t.TempDir()+"/pid", fmt.Sprint("timed out after ", limit)
			args := append(append([]string{"run"}, target...), "--max-runtime", limit.String(), "--grace", "200ms", "--", "sh", "-c", script, file)
			if _, stderr := command(t, address, exitcode.RunTimedOut, args...); !strings.Contains(stderr, want) {
				t.Errorf("%v printed %q", target, stderr)
			}
			text, _ := os.ReadFile(file)
			pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
			if err != nil {
				return fmt.Errorf("%v: the child did not start: %w", target, err)
			}
			if syscall.Kill(pid, 0) == nil {
				t.Errorf("%v: the child has survived", target)
			}
			if task, err := newClient(t, address).Task(t.Context(), "job"); target[0] == "--once" && (err != nil || task.Error != want) {
				t.Errorf("got %+v, %v", task, err)
			}
			return nil
		})
	}
	command(t, address, 0, "run", "db", "--max-runtime", "1h", "--", "true")
}

// Output can contain secrets, and anyone who may read the task would see it.
func TestOutputIsNotKeptByDefault(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")

	runScript(t, address, "--once job", "echo secret; echo secret >&2; exit 3").wantOutput(3, "secret")

	if shown, _ := command(t, address, 0, "task", "show", "job"); strings.Contains(shown, "secret") {
		t.Errorf("task show printed %q", shown)
	}
}

func TestKeepOutput(t *testing.T) {
	t.Parallel()
	server, address := serve(t, "127.0.0.1:0")
	job := func(code int, script string) (stdout, stderr string) {
		t.Helper()
		return command(t, address, code, "run", "--once", "job", "--keep-output", "--", "sh", "-c", script)
	}
	show := func() string {
		stdout, _ := command(t, address, 0, "task", "show", "job")
		return stdout
	}
	if stdout, stderr := job(3, `echo out; printf 'no \033[31mspace\033[0m\a\n' >&2; exit 3`); stdout != "out\n" || stderr != "no \x1b[31mspace\x1b[0m\a\n" {
		t.Errorf("the streams were changed to %q and %q", stdout, stderr)
	}
	if got := show(); !strings.Contains(got, "  out\n") || !strings.Contains(got, "  no space\uFFFD\n") || strings.Contains(server.stderr.String(), "space\uFFFD") {
		t.Errorf("task show printed %q", got)
	}
	if stdout, _ := job(1, `seq 100000; false`); len(stdout) != 588895 {
		t.Errorf("%d bytes were passed through", len(stdout))
	}
	if got := show(); !strings.Contains(got, "  99981\n") || strings.Contains(got, "99980") {
		t.Errorf("task show printed %q, want 20 lines", got)
	}
	if job(0, `echo secret`); strings.Contains(show(), "secret") || strings.Contains(show(), "99981") {
		t.Errorf("after a success, task show printed %q", show())
	}
}

func TestLostOutputFailsTheAttempt(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	p := start(t, []string{"sh", "-c", `"$@" >/dev/full`, "sh"}, []string{"DOUBLEDUTCH_SERVER=http://" + address},
		"run", "--once", "dump", "--keep-output", "--", "echo", "rows")
	if code := p.code(); code != exitcode.RunFailed {
		t.Errorf("got exit code %d, want %d", code, exitcode.RunFailed)
	}
	if task, err := newClient(t, address).Task(t.Context(), "dump"); err != nil || !strings.Contains(task.Error, "no space left") {
		t.Errorf("got %+v, %v", task, err)
	}
}

func TestUnreadOutputDoesNotKeepTheLock(t *testing.T) {
	t.Parallel()
	// The output is more than one pipe holds, and less than two.
	const fill = "head -c 100000 /dev/zero"
	for name, c := range map[string]struct {
		maxRuntime, script string
		code               int
	}{
		"the command times out":     {"1s", fill + "; sleep 600", exitcode.RunTimedOut},
		"the command is terminated": {"1h", fill + "; kill $$", 128 + int(syscall.SIGTERM)},
		"the time is up afterwards": {"3s", fill, exitcode.RunFailed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, address := serve(t, "127.0.0.1:0")
			fifo := t.TempDir() + "/fifo"
			if err := syscall.Mkfifo(fifo, 0o600); err != nil {
				t.Fatal(err)
			}
			p := start(t, []string{"sh", "-c", `"$@" 1<>"$0"`, fifo}, []string{"DOUBLEDUTCH_SERVER=http://" + address},
				"run", "db", "--once", "job", "--keep-output", "--max-runtime", c.maxRuntime, "--", "sh", "-c", c.script)
			// On a slow machine, any of the commands can reach its time limit.
			if code := p.code(); code != c.code && code != exitcode.RunTimedOut {
				t.Errorf("got exit code %d, want %d", code, c.code)
			}
			command(t, address, 0, "run", "db", "--nonblock", "--once", "job", "--", "true")
		})
	}
}

// With tostop, a write to the terminal from the background stops the writer or fails.
func TestOutputIsPassedOnWhileTheCommandHasTheTerminal(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	master, slave, err := harness.Terminal()
	if err != nil {
		t.Skipf("there are no pseudo terminals here: %v", err)
	}
	defer func() { _, _ = master.Close(), slave.Close() }()
	go func() { _, _ = io.Copy(io.Discard, master) }()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	// The command cannot end before some of its output has been passed on.
	cmd := exec.CommandContext(ctx, program, "run", "--server", "http://"+address, "--once", "job", "--keep-output", "--",
		"sh", "-c", "stty tostop && seq 50000")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
}

func TestScheduledTimeIsInTheZoneOfTheJob(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	stdout, _ := command(t, address, 0, "run", "job", "--cron", "0 0 1 1 *", "--timezone", "Asia/Tokyo", "--start-within", "400d", "--",
		"sh", "-c", `echo $DOUBLEDUTCH_TASK_SCHEDULED; "$0" run --once inner -- sh -c 'echo "[$DOUBLEDUTCH_TASK_SCHEDULED]"'`, program)
	if want := fmt.Sprintf("%d-01-01T00:00:00+09:00\n[]\n", time.Now().UTC().Add(9*time.Hour).Year()); stdout != want {
		t.Errorf("got %q, want %q", stdout, want)
	}
}

func TestScheduledCallsAreQuiet(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	call := func(code int, name string) {
		t.Helper()
		if stdout, stderr := command(t, address, code, "run", name, "--every", "3650d", "--at-most-once", "--if-busy=skip", "--", "false"); stdout+stderr != "" {
			t.Errorf("a call printed %q, which cron would send by mail", stdout+stderr)
		}
	}
	call(1, "pay")
	call(exitcode.RunTaskFailed, "pay")

	if _, err := newClient(t, address).Lock(t.Context(), "busy"); err != nil {
		t.Fatal(err)
	}
	for range 21 {
		call(0, "busy")
	}
	if stdout, _ := command(t, address, exitcode.NeedsAction, "findings", "--json"); strings.Contains(stdout, "polling") {
		t.Errorf("scheduled calls count as polling: %s", stdout)
	}
}

func TestSecondScheduleIsWarnedOnce(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	call := func(cron string) string {
		stdout, stderr := command(t, address, 0, "run", "db", "--cron", cron, "--start-within", "400d", "--if-busy=skip", "--", "echo", "ran")
		return stdout + stderr
	}
	first, second, third, fourth := call("0 0 1 1 *"), call("@yearly"), call("@yearly"), call("0 0 1 1 *")
	if first != "ran\n" || !strings.Contains(second, "--once") || strings.Contains(second, "ran\n") || third+fourth != "" {
		t.Errorf("the calls printed %q", []string{first, second, third, fourth})
	}
}
