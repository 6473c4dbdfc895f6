//go:build linux

package run

import (
	"testing"
)

// These tests cover the order in which "run" takes its lock and claims its task.

func awaitTask(t *testing.T, address, status string, waiters int) {
	t.Helper()
	c := newClient(t, address)
	eventually(t, "the task is "+status, func() bool {
		info, err := c.Task(t.Context(), "job")
		return err == nil && info.Status == status && info.QueueLength == waiters
	})
}

func TestOnlyTheNewestRevisionWaitsForTheLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	stale := runScript(t, address, "prod --once job --revision 1 --skipped-exit-code 75", "echo started")
	awaitTask(t, address, "running", 0)
	newest := runScript(t, address, "prod --once job --revision 2 --head-start 1h", "echo started with $DOUBLEDUTCH_LOCK")
	stale.ends(75, "outdated: revision 2")
	release()
	newest.ends(0, "started with prod")
}

func TestLockFirstAndClaimFirstDoNotDeadlock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	lockFirst := runScript(t, address, "prod --once job", "echo started")
	eventually(t, "a job waits for the lock", func() bool {
		info, err := newClient(t, address).Get(t.Context(), "prod")
		return err == nil && info.QueueLength == 1
	})
	claimFirst := runScript(t, address, "prod --once job --revision 1", "echo started")
	awaitTask(t, address, "running", 0)
	release()
	claimFirst.ends(0, "started")
	lockFirst.ends(0, "the task is done")
}

func TestBusyLockDoesNotCompleteARevision(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	const flags = "prod --once job --revision 1 --at-most-once --if-busy=skip --verbose"
	runScript(t, address, flags, "echo started").ends(0, "skipped")
	release()
	runScript(t, address, flags, "echo started").ends(0, "started")
}

func TestAtMostOnceCommandIsNotRepeated(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	runScript(t, address, "--once job --at-most-once", "exit 3").ends(3, "")
	runScript(t, address, "--once job --at-most-once", "echo started").ends(122, "unknown")
}

func TestIdleCheckTakesNoLock(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	runScript(t, address, "job --every 87600h", "echo started").ends(0, "started")
	defer hold(t, address, "job")()
	runScript(t, address, "job --every 87600h --nonblock --verbose", "echo started").ends(0, "the task is done")
}

func TestBusyLockUsesNoAttemptOfARevision(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	release := hold(t, address, "prod")
	const flags = "prod --once job --revision 1 --max-attempts 1 --retry-delay 1h --nonblock"
	runScript(t, address, flags, "echo started").ends(1, "the lock is held")
	release()
	runScript(t, address, flags, "echo started").ends(0, "started")
}
