//go:build linux

package run

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// These tests cover the order in which "run" takes its lock and claims its task.

func awaitReservation(t *testing.T, address string, revision uint64, waiters int) {
	t.Helper()
	c := newClient(t, address)
	harness.Eventually(t, "the task is reserved", func() bool {
		info, err := c.Task(t.Context(), "job")
		return err == nil && info.Reserved && info.Revision == revision && info.QueueLength == waiters
	})
}

func awaitLockWaiter(t *testing.T, address string) {
	t.Helper()
	c := newClient(t, address)
	harness.Eventually(t, "a job waits for the lock", func() bool {
		info, err := c.Get(t.Context(), "prod")
		return err == nil && info.QueueLength == 1
	})
}

func TestOnlyTheNewestRevisionWaitsForTheLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	stale := runScript(t, address, "prod --once job --revision 1 --skipped-exit-code 75", "echo started")
	awaitReservation(t, address, 1, 0)
	newest := runScript(t, address, "prod --once job --revision 2 --head-start 1h", "echo started with $DOUBLEDUTCH_LOCK")
	awaitReservation(t, address, 2, 1)
	release()
	newest.wantOutput(0, "started with prod")
	stale.wantExit(75, "outdated: revision 2")
}

func TestJobThatHasYieldedCanBeInterrupted(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	defer hold(t, address, "prod")()
	stale := runScript(t, address, "prod --once job --revision 1", "echo started")
	awaitReservation(t, address, 1, 0)
	runScript(t, address, "prod --once job --revision 2", "echo started")
	awaitReservation(t, address, 2, 1)
	stale.signal(syscall.SIGTERM)
	awaitReservation(t, address, 2, 0)
	if stale.code() == 0 {
		t.Errorf("the interrupted job succeeded:\n%s", stale.stderr)
	}
}

func TestOlderRevisionRunsIfTheNewestNeverGetsTheLock(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			_, address := serve(t, "127.0.0.1:0")
			release := hold(t, address, "prod")
			newest := runScript(t, address, "prod --once job --revision 2 --ttl 5s --at-most-once", "echo started")
			awaitReservation(t, address, 2, 0)
			runScript(t, address, "prod --once job --revision 1 --nonblock", "echo started").wantExit(1, "the task is running")
			older := runScript(t, address, "prod --once job --revision 1", "echo started")
			awaitReservation(t, address, 2, 1)
			newest.signal(signal)
			awaitReservation(t, address, 1, 0)
			release()
			older.wantOutput(0, "started")
		})
	}
}

func TestOuterLockDoesNotDeadlockWithAReservation(t *testing.T) {
	t.Parallel()
	for revision, want := range map[string]struct {
		code   int
		output string
	}{"1": {1, "deadlock"}, "2": {1, "deadlock"}, "3": {0, "started"}} {
		t.Run(revision, func(t *testing.T) {
			t.Parallel()
			_, address := serve(t, "127.0.0.1:0")
			release := hold(t, address, "prod")
			nested := runScript(t, address, "prod", program+" run --once job --revision "+revision+" -- echo started")
			awaitLockWaiter(t, address)
			combined := runScript(t, address, "prod --once job --revision 2", "true")
			awaitReservation(t, address, 2, 0)
			release()
			if want.code == 0 {
				nested.wantOutput(0, want.output)
			} else {
				nested.wantExit(want.code, want.output)
			}
			combined.wantExit(0, "")
		})
	}
}

func TestLockFirstAndClaimFirstDoNotDeadlock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	lockFirst := runScript(t, address, "prod --once job", "echo started")
	awaitLockWaiter(t, address)
	claimFirst := runScript(t, address, "prod --once job --revision 1", "echo started")
	awaitReservation(t, address, 1, 0)
	release()
	claimFirst.wantOutput(0, "started")
	lockFirst.wantExit(0, "the task is done")
}

func TestBusyLockDoesNotCompleteARevision(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	const flags = "prod --once job --revision 1 --at-most-once --if-busy=skip --verbose"
	runScript(t, address, flags, "echo started").wantExit(0, "skipped")
	release()
	runScript(t, address, flags, "echo started").wantOutput(0, "started")
}

func TestAtMostOnceCommandIsNotRepeated(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	runScript(t, address, "--once job --at-most-once", "exit 3").wantExit(3, "")
	runScript(t, address, "--once job --at-most-once", "echo started").wantExit(122, "unknown")
	if info, err := newClient(t, address).Task(t.Context(), "job"); err != nil || info.Error != "exit code 3" {
		t.Errorf("got %+v and the error %v, want the exit code on record", info, err)
	}
}

func TestIdleCheckTakesNoLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	runScript(t, address, "job --every 87600h", "echo started").wantOutput(0, "started")
	defer hold(t, address, "job")()
	runScript(t, address, "job --every 87600h --nonblock --verbose", "echo started").wantExit(0, "the task is done")
}

func TestBusyLockUsesNoAttemptOfARevision(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	const flags = "prod --once job --revision 1 --max-attempts 1 --retry-delay 1h --nonblock"
	runScript(t, address, flags, "echo started").wantExit(1, "the lock is held")
	release()
	runScript(t, address, flags, "echo started").wantOutput(0, "started")
}

func TestScheduledRunIsClaimedAgainAfterALongWaitForTheLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	c := newClient(t, address)
	claim, _, err := c.Claim(t.Context(), "job", client.Every(87600*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	job := runScript(t, address, "prod --once job --every 87600h --max-attempts 2 --verbose", "echo attempt $DOUBLEDUTCH_TASK_ATTEMPT starts")
	harness.Eventually(t, "the job waits for the task", func() bool {
		info, err := c.Task(t.Context(), "job")
		return err == nil && info.QueueLength == 1
	})
	release := hold(t, address, "prod")
	if err := claim.Fail(t.Context(), errors.New("disk full")); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the job has waited for the lock", func() bool {
		info, err := c.Get(t.Context(), "prod")
		return err == nil && len(info.Queue) == 1 && info.Queue[0].Waited > 2*time.Second
	})
	release()
	job.wantOutput(0, "attempt 2 starts")
	job.wantExit(0, "still due")
}

func TestJobYieldsItsClaimToACallerThatHoldsTheLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	job := runScript(t, address, "prod --once job --revision 1", "echo started")
	awaitReservation(t, address, 1, 0)
	work := func(context.Context, *client.Claim) (string, error) { return "by the holder", nil }
	if done, err := newClient(t, address).Once(t.Context(), "job", work, client.Revision(1), client.Wait(time.Minute)); err != nil || !done.Mine {
		t.Fatal(done, err)
	}
	release()
	job.wantExit(0, "by the holder")
}

func TestScheduledJobReportsItsBusyLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	defer hold(t, address, "job")()
	runScript(t, address, "job --every 87600h --if-busy=skip", "echo started").wantExit(0, "")
	runScript(t, address, "other", program+" task history job").wantOutput(0, "could not start: the lock is held")
}

func TestSkippedCallLeavesTheLastAttemptAlone(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	runScript(t, address, "db --once job --owner worker", "exit 3").wantExit(3, "")
	defer hold(t, address, "db")()

	runScript(t, address, "db --once job --if-busy=skip --owner idle-host", "echo started").wantExit(0, "")
	if shown, _ := command(t, address, 0, "task", "show", "job"); !strings.Contains(shown, "run by worker") {
		t.Errorf("task show prints:\n%s", shown)
	}
}
