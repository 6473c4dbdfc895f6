package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/tasks"
)

// This file acquires the lock of a job that also has a task, and ends the waits that could
// deadlock. task.go describes the two orders in which a job gets its lock and its claim.

// needsLock reports whether the job has yet to acquire its lock.
func (j *job) needsLock() bool { return j.cmd.HasLock() && j.lock == nil }

// lockBeforeClaim acquires the lock for a job that has yet to claim its task. If that takes long or
// fails, it tells the server why the job is not starting.
func (j *job) lockBeforeClaim(ctx context.Context) error {
	reported := make(chan struct{})
	timer := time.AfterFunc(peekInterval, func() {
		defer close(reported)
		j.warnOfSharedRun(j.cmd.reportCannotStart(j.server, fmt.Sprintf("it is waiting for the lock %q", j.cmd.List())))
	})

	err := j.acquireLock(ctx)
	if !timer.Stop() {
		<-reported // the report has started, so let it finish
	}

	switch {
	case err == nil:
		return nil
	case j.endWait():
		return cmdutil.ErrInterrupted
	case !errors.Is(err, dd.ErrUnavailable): // otherwise no server could take the report
		j.warnOfSharedRun(j.cmd.reportCannotStart(j.server, cmdutil.Message(err)))
	}
	return j.acquireError(err)
}

// maxLockWaitOfARun is how long a scheduled job may wait for its lock and still trust its claim.
// After a longer wait, the starting deadline or the period may have passed, so the job claims
// again. It is not 0, so that two jobs that hold the lock only briefly cannot keep each other from
// starting.
const maxLockWaitOfARun = time.Second

// lockUnderClaim acquires the lock for a job that has claimed its task first. It returns a restart
// if the job should release its claim and start over. work is cancelled when the claim is lost.
func (j *job) lockUnderClaim(work context.Context) error {
	if !j.needsLock() {
		return nil
	}

	ctx, cancel := context.WithCancelCause(work)
	defer cancel(nil)
	go j.yieldClaim(ctx, j.claim.Revision, cancel)

	began := time.Now()
	err := j.acquireLock(ctx)
	if err == nil && j.cmd.Scheduled() && j.claim.Reserved && time.Since(began) > maxLockWaitOfARun {
		// The job keeps the lock, and claims again with it.
		return &restart{reason: "waited for the lock, so checking whether the scheduled run is still due"}
	}
	if problem, ok := errors.AsType[*dd.Problem](err); ok && problem.Code == "forbidden" && j.cmd.IfLockDenied == "warn" {
		j.print(fmt.Sprintf("warning: running without the lock, so only jobs with a revision are kept out; add the permission lock:%s to the access token",
			j.cmd.List()))
		return nil
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx) // such as the restart from yieldClaim
	}
	return err
}

// peekInterval is how often a waiting job checks whether it should stop waiting.
const peekInterval = 2 * time.Second

// peeksBeforeYield is how many times a job must see a ready waiter before it gives up its claim. It
// does not yield at once, because the lock's holder may be about to finish. Also, if the waiter is
// a nested run, that run detects the deadlock and ends it sooner (abortOnDeadlock).
const peeksBeforeYield = 3

// yieldClaim runs while the job holds the claim and waits for the lock. It cancels that wait with a
// restart if another waiter for the task should have the claim instead. There are two such waiters:
//
//   - One with a higher revision. For example, build 41 need not deploy once build 42 is waiting.
//   - One that is ready, which means that it would start its work at once. It may be ready because
//     it already holds the lock that this job is waiting for.
func (j *job) yieldClaim(ctx context.Context, ownRevision uint64, cancel context.CancelCauseFunc) {
	timesReady := 0
	for cmdutil.Sleep(ctx, peekInterval) == nil {
		newest, ready := tasks.Waiters(ctx, j.server, cmdutil.Name(j.cmd.task()))
		if ready {
			timesReady++
		}

		switch {
		case newest > ownRevision:
			cancel(&restart{reason: fmt.Sprintf("yielded to revision %d while waiting for the lock", newest)})
		case timesReady >= peeksBeforeYield:
			cancel(&restart{
				reason:    "another caller waits for the task and may hold the lock, so waiting for the lock first",
				lockFirst: true,
			})
		}
	}
}

// errDeadlock is the cause with which abortOnDeadlock cancels the wait for a task.
var errDeadlock = errors.New("deadlock")

// abortOnDeadlock runs while a nested job waits for its task, and ends that wait if it is a
// deadlock. For example, in "doubledutch run db -- doubledutch run --once migrate -- ./migrate",
// the outer run holds db until the inner job has finished. If the task's current claimant is
// waiting for db, neither can go on. The inner job cannot release a lock of the outer run, so it
// has to fail.
func (j *job) abortOnDeadlock(ctx context.Context, abort context.CancelCauseFunc) {
	task := cmdutil.Name(j.cmd.task())
	var revision uint64
	if j.cmd.Revision != nil {
		revision = *j.cmd.Revision
	}

	for cmdutil.Sleep(ctx, peekInterval) == nil {
		if lock := tasks.OuterLockBlockingClaimant(ctx, j.server, task, revision); lock != "" {
			abort(fmt.Errorf("%w: the claimant of task %q waits for %q, which the run that started this command holds; name the lock and the task in one run",
				errDeadlock, task, lock))
		}
	}
}
