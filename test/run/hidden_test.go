//go:build linux

package run

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// This file runs tests again as an ordinary user, on a /proc that is mounted with hidepid=2. There,
// each worker makes itself non-dumpable, as ssh-agent does, which hides it from run.

// hidepidVariable is set for the tests and workers that run on such a /proc.
const hidepidVariable = "RUN_TEST_HIDEPID"

func init() {
	if os.Getenv(hidepidVariable) != "" && len(os.Args) > 1 && os.Args[1] == workerArgument {
		if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
			panic(err)
		}
	}
}

// hidepidScript is process 1 of private namespaces, and so reaps their orphans. It copies what the tests
// need, because the user may be unable to enter the repository. CAP_SETUID stands in for sudo.
const hidepidScript = `dir=$1 tests=$2 program=$3; shift 3
	umask 022
	mount -t proc -o hidepid=2 proc /proc
	mount -t tmpfs tmpfs "$dir"
	install -D "$tests" "$dir/test/run/tests"
	install "$program" "$dir/doubledutch"
	install -D ../../docs/guides/cron.md "$dir/docs/guides/cron.md"
	cd "$dir/test/run"
	unset XDG_RUNTIME_DIR
	HOME=$dir TMPDIR=$dir BUILT_DOUBLEDUTCH=$dir \
		setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps +setuid --ambient-caps +setuid ./tests "$@"
	exit`

// runWithHidepid runs the tests that match pattern with hidden workers.
func runWithHidepid(t *testing.T, pattern string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can mount /proc")
	}
	prereq.Tool(t, "setpriv")
	unshare, namespaces := prereq.Tool(t, "unshare"), []string{"--pid", "--fork", "--kill-child", "--mount-proc"}
	if out, err := exec.Command(unshare, append(namespaces, "true")...).CombinedOutput(); err != nil {
		t.Skipf("there are no PID namespaces here: %v: %s", err, out)
	}
	dir, err := os.MkdirTemp("/tmp", "doubledutch-hidepid") // other users cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.Remove(dir) }()
	cmd := exec.Command(unshare, append(namespaces, "sh", "-ec", hidepidScript, "sh", dir, testBinary(t), program, "-test.v", "-test.run", pattern)...)
	cmd.Env = append(os.Environ(), hidepidVariable+"=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "    --- PASS") {
		t.Errorf("the tests have failed, or no subtest has run: %v", err)
	}
	t.Logf("with hidepid=2:\n%s", out)
}

func testBinary(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestHidepidChangesNoFate has the whole table.
func TestFateOfHiddenProcesses(t *testing.T) {
	t.Parallel()
	runWithHidepid(t, "^TestFateOfEachProcessAtEachEnding$/^guide$/^(plain|setsid&)$/^(exit-0|script-killed|lease-lost)$")
}

func TestSignalsToHiddenProcesses(t *testing.T) {
	if os.Getenv(hidepidVariable) == "" {
		t.Parallel()
		runWithHidepid(t, "^"+t.Name()+"$")
		return
	}
	_, address := serve(t, "127.0.0.1:0")
	t.Run("one SIGTERM each", func(t *testing.T) { testHiddenProcessesGetOneSIGTERM(t, address) })
	t.Run("unkillable step", func(t *testing.T) { testUnkillableHiddenStepKeepsTheLock(t, address) })
	t.Run("inherited child", func(t *testing.T) { testInheritedHiddenChildIsSpared(t, address) })
}

// workerCommand returns the shell command that starts the process of w.
func workerCommand(t *testing.T, w *worker) string {
	t.Cleanup(w.finish)
	return fmt.Sprintf("%s %s %s >/dev/null 2>&1", testBinary(t), workerArgument, w.address)
}

// Many programs take a second SIGTERM for a request to skip their clean-up.
func testHiddenProcessesGetOneSIGTERM(t *testing.T, address string) {
	step, daemon := newWorker(t), newWorker(t)
	p := start(t, nil, []string{"DOUBLEDUTCH_SERVER=http://" + address}, "run", "once", "--ttl=1h", "--", "sh", "-c",
		fmt.Sprintf("setsid -f %s; exec %s", workerCommand(t, daemon), workerCommand(t, step)))
	harness.Eventually(t, "the workers have started", func() bool { return step.hasStarted() && daemon.hasStarted() })
	p.signal(syscall.SIGKILL)
	// The guardian signals the daemon last.
	for _, w := range []*worker{daemon, step} {
		harness.Eventually(t, "the worker has received a signal", func() bool { _, signals := w.probe(); return signals > 0 })
		if _, signals := w.probe(); signals != 1 {
			t.Errorf("a worker has received %d signals, want 1", signals)
		}
	}
	step.finish()
	daemon.finish()
}

// As under sudo, the step belongs to another user.
func testUnkillableHiddenStepKeepsTheLock(t *testing.T, address string) {
	var step *worker
	var lock string
	p := startBeforeTimeLimit(t, func(limit time.Duration) *process {
		step, lock = newWorker(t), fmt.Sprint("unkillable-", limit)
		defer t.Cleanup(step.finish) // last, so that it runs before the test waits for run to exit
		return start(t, nil, []string{"DOUBLEDUTCH_SERVER=http://" + address}, "run", lock, "--ttl=1h", "--max-runtime", limit.String(), "--grace=100ms", "--leftover=leave",
			"--", "sh", "-c", "setpriv --reuid 65533 "+workerCommand(t, step)+"; :")
	}, func() bool { return step.hasStarted() })
	harness.Eventually(t, "run has tried to kill the step", func() bool { return p.IsGone() || strings.Contains(p.stderr.String(), "no permission to kill") })
	command(t, address, 1, "run", lock, "--wait=1", "--", "true")
	if alive, _ := step.probe(); !alive {
		t.Error("the step has not survived")
	}
	step.finish()
	if code := p.code(); code != exitcode.RunTimedOut {
		t.Errorf("got exit code %d, want %d", code, exitcode.RunTimedOut)
	}
}

// A script starts an agent, and then replaces itself with run. When the guardian dies, run must kill
// the job's hidden daemon, but not that agent.
func testInheritedHiddenChildIsSpared(t *testing.T, address string) {
	agent, daemon, started := newWorker(t), newWorker(t), filepath.Join(t.TempDir(), "started")
	p := start(t, []string{"sh", "-c", workerCommand(t, agent) + ` & until [ -e "$0" ]; do sleep 0.01; done; exec "$@"`, started},
		[]string{"DOUBLEDUTCH_SERVER=http://" + address}, "run", "inherited", "--ttl=1h", "--", "sh", "-c",
		"setsid -f "+workerCommand(t, daemon)+`; while [ -e "$0" ]; do sleep 0.01; done; kill -KILL $PPID`, started)
	harness.Eventually(t, "the agent has started", agent.hasStarted)
	if err := os.WriteFile(started, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the daemon has started", daemon.hasStarted)
	if err := os.Remove(started); err != nil {
		t.Fatal(err)
	}
	if code := p.code(); code != exitcode.RunFailed {
		t.Errorf("got exit code %d, want %d", code, exitcode.RunFailed)
	}
	if alive, _ := daemon.probe(); alive {
		t.Error("the job's daemon has survived")
	}
	if alive, signals := agent.probe(); !alive || signals > 0 {
		t.Errorf("the agent is alive: %v; it has received %d signals", alive, signals)
	}
}
