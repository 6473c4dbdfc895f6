//go:build linux

package run

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const (
	// workUntilUSR1 dies from SIGTERM, and succeeds at SIGUSR1.
	workUntilUSR1 = `trap 'exit 0' USR1; echo started; while :; do sleep 0.1; done`
	// signalIsHeld is part of the line with which run holds a signal back.
	signalIsHeld = "for the command to finish; another signal stops it"

	diedFromSIGTERM = 128 + int(syscall.SIGTERM)
)

// stopWhileWorking sends SIGTERM once the command has started, and waits until run holds it back.
func (p *process) stopWhileWorking() {
	p.t.Helper()
	p.awaitOutput("started")
	p.signal(syscall.SIGTERM)
	harness.Eventually(p.t, "run holds the signal back", func() bool { return strings.Contains(p.stderr.String(), signalIsHeld) })
}

// awaitRenewal waits until the lock's lease has been renewed.
func awaitRenewal(t *testing.T, address, name string) {
	t.Helper()
	c := newClient(t, address)
	least := time.Hour
	harness.Eventually(t, "the lease is renewed", func() bool {
		lock, err := c.Get(t.Context(), name)
		if err != nil || len(lock.Holders) == 0 {
			return false
		}
		left := lock.Holders[0].ExpiresIn
		least = min(least, left)
		return left > least+time.Second
	})
}

func TestStoppedLoopLetsItsCommandFinish(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	loop := startLoop(t, address, "--stop-wait=1h", "sh", "-c", workUntilUSR1)

	loop.stopWhileWorking()
	loop.signal(syscall.SIGUSR1)

	loop.wantExit(exitcode.OK, "waiting up to 1h0m0s "+signalIsHeld)
	awaitJob(t, address, client.TaskDone)
}

func TestStoppedRunKeepsRenewingUntilItsCommandFinishes(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	job := runScript(t, address, "db --ttl=10s --on-lost=warn --stop-wait=forever", workUntilUSR1)

	job.stopWhileWorking()
	awaitRenewal(t, address, "db")
	job.signal(syscall.SIGUSR1)

	job.wantExit(exitcode.OK, "waiting "+signalIsHeld)
}

func TestHeldSignalIsForwardedWhenTheTimeIsUp(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	job := runScript(t, address, "db --stop-wait=100ms", workUntilUSR1)

	job.stopWhileWorking()

	job.wantExit(diedFromSIGTERM, "still running after --stop-wait")
}

func TestSecondSignalEndsTheStopWait(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	loop := startLoop(t, address, "--stop-wait=forever", "sh", "-c", workUntilUSR1)

	loop.stopWhileWorking()
	time.Sleep(time.Second) // an earlier signal would count as a copy
	loop.signal(syscall.SIGTERM)

	loop.wantExit(exitcode.OK, "ended with exit code 143")
}

func TestStoppedLoopDoesNotStartACommandThatWaitsForItsLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	c := newClient(t, address)
	defer hold(t, address, "job")()
	loop := startLoop(t, address, "--stop-wait=forever", "--wait=1h", "true")
	harness.Eventually(t, "the child waits for the lock", func() bool {
		lock, err := c.Get(t.Context(), "job")
		return err == nil && len(lock.Queue) == 1
	})

	loop.signal(syscall.SIGTERM)

	loop.wantExit(exitcode.OK, "ended with exit code 130")
}

func TestTimeLimitAppliesDuringTheStopWait(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")

	var job *process
	startBeforeTimeLimit(t, func(limit time.Duration) *process {
		// The command's parent is the guardian, whose parent is run.
		const stopRun = `read -r _ _ _ run _ </proc/$PPID/stat; kill "$run"; `
		job = runScript(t, address, "db --stop-wait=forever --max-runtime="+limit.String(), stopRun+workUntilUSR1)
		return job
	}, func() bool { return strings.Contains(job.stderr.String(), signalIsHeld) })

	job.wantExit(exitcode.RunTimedOut, "timed out")
}

func TestLostLeaseEndsTheCommandDuringTheStopWait(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	job := runScript(t, address, "db --ttl=10s --stop-wait=forever", workUntilUSR1)

	job.stopWhileWorking()
	command(t, address, exitcode.OK, "break", "db", "--reason", "test", "--yes")

	job.wantExit(exitcode.RunLost, "the command was terminated")
}

func TestUnreadOutputDoesNotOutlastTheStopWait(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	// The output is more than one pipe holds, and less than two.
	const script = `head -c 100000 /dev/zero; exec >&2; ` + workUntilUSR1
	job := start(t, []string{"sh", "-c", `"$@" 1<>"$0"; exit`, fifo}, []string{"DOUBLEDUTCH_SERVER=http://" + address},
		"run", "--once", "job", "--keep-output", "--stop-wait=2s", "--", "sh", "-c", script)
	harness.Eventually(t, "the command has started", func() bool { return strings.Contains(job.stderr.String(), "started") })

	job.signal(syscall.SIGTERM)
	harness.Eventually(t, "run holds the signal back", func() bool { return strings.Contains(job.stderr.String(), signalIsHeld) })
	job.signal(syscall.SIGUSR1)

	job.code() // on a slow machine, the command dies from the held signal, which changes only the code
	if got := job.stderr.String(); !strings.Contains(got, "cannot pass on the command's output") {
		t.Errorf("got %q, want an error about the output", got)
	}
}

func TestCommandDoesNotInheritTheStopWait(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	env := []string{"DOUBLEDUTCH_SERVER=http://" + address, "DOUBLEDUTCH_STOP_WAIT=forever"}
	script := `echo "wait=[$DOUBLEDUTCH_STOP_WAIT]"; ` + workUntilUSR1
	loop := start(t, nil, env, append(strings.Fields(yearlyLoop), "sh", "-c", script)...)

	loop.stopWhileWorking() // the loop's child does inherit it
	loop.signal(syscall.SIGUSR1)
	loop.wantExit(exitcode.OK, signalIsHeld)

	if got := loop.out.String(); !strings.Contains(got, "wait=[]") {
		t.Errorf("the command printed %q, want an empty variable", got)
	}
}

func TestInvalidStopWaitIsAUsageError(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{"-1": "must not be negative", "-1s": "must not be negative", "soon": "or forever"} {
		t.Run(value, func(t *testing.T) {
			runScript(t, closedAddress[0], "db --stop-wait="+value, "true").wantExit(exitcode.Usage, want)
		})
	}
}
