package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

// runOnce claims the task, runs the command unless the task is already done, and reports the
// outcome.
func (j *job) runOnce(ctx context.Context, interrupted func() bool, signals *supervise.Signals) error {
	name := cmdutil.Name(j.cmd.task())
	if j.cmd.waitLimit() != 0 && locks.IsOuterTask(ctx, j.server, name) {
		return exitcode.With(int(j.cmd.ConflictExitCode), fmt.Errorf("the run that started this command has claimed task %q, so it would wait for itself", name))
	}
	claimed := false
	var end error
	stop := locks.ReportProgress(j.console, j.cmd.Verbose, func(ctx context.Context) locks.WaitStatus { return locks.TaskStatus(ctx, j.server, name) })
	done, err := j.server.Once(ctx, string(name), func(work context.Context, claim *dd.Claim) (string, error) {
		_ = stop(nil)
		claimed = true
		j.claim = &taskClaim{claim, work.Done()}
		j.verbose(fmt.Sprintf("claimed task %q: fencing token %d, attempt %d", claim.Name(), claim.Token(), claim.Attempt))
		if end = cmdutil.ErrInterrupted; !interrupted() {
			end = j.runCommand(signals)
		}
		if !j.commandStarted {
			j.rollBackAttempt(ctx)
		}
		return "", j.attemptError(end)
	}, j.taskOptions()...)
	err = stop(err)
	switch {
	case !claimed && interrupted():
		return cmdutil.ErrInterrupted
	case !claimed && err != nil:
		return j.acquireError(err)
	case !claimed && done.OutdatedBy > 0:
		j.print(locks.OutdatedText(done.OutdatedBy) + "; skipped")
		return nil
	case !claimed && done.LeftOut:
		j.printSkipped(done.Result)
		return nil
	case !claimed:
		text := "the task is done by " + done.Owner
		if done.Result != "" {
			text += ": " + done.Result
		}
		j.printSkipped(text)
		return nil
	case end != nil:
		return end
	case errors.Is(err, dd.ErrLost):
		return exitcode.With(exitcode.RunLost, fmt.Errorf("the command succeeded, but the task claim had been lost, so the task may run again: %w", err))
	case err != nil:
		return exitcode.With(exitcode.RunUnavailable,
			fmt.Errorf("the command succeeded, but no server could record that, so the task may run again: %w", err))
	}
	return nil
}

// rollBackAttempt undoes an attempt whose command never started. The only way to do that is to
// delete the task, so it is done only for the first attempt, which has no history to lose. A task
// with a revision is never deleted, because outdated revisions could then run.
func (j *job) rollBackAttempt(ctx context.Context) {
	if j.claim.Attempt > 1 || j.claim.Revision > 0 {
		return
	}
	path := cmdutil.Name(j.claim.Name()).Path("tasks") + "?token=" + strconv.FormatUint(j.claim.Token(), 10)
	_, _ = j.server.Do(context.WithoutCancel(ctx), cmdutil.Request{Method: "DELETE", Path: path})
}

// attemptError returns the error to record for an attempt whose command ended with end.
func (j *job) attemptError(end error) error {
	switch {
	case end == nil:
		return nil
	case errors.Is(end, cmdutil.ErrSilent):
		return fmt.Errorf("exit code %d", exitcode.Of(end))
	}
	return end
}

func (j *job) taskOptions() []dd.TaskOption {
	c := j.cmd
	options := append(c.TaskOptions(), dd.TTL(c.TTL.Value()), dd.Owner(cmp.Or(c.Owner, locks.DefaultOwner())), dd.Metadata(j.reason()))
	if left := j.remainingWait(); left >= 0 {
		options = append(options, dd.Wait(left))
	}
	return options
}

// taskClaim adapts a claim to the renewable interface.
type taskClaim struct {
	*dd.Claim
	lost <-chan struct{}
}

// Lost implements renewable. While the command runs, only a loss ends the claim's context.
func (c *taskClaim) Lost() <-chan struct{} { return c.lost }
