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

// runOnce runs the command as a task: it claims the task, runs the command unless another machine has done so, and reports the result.
func (r *job) runOnce(ctx context.Context, interrupted func() bool, signals *supervise.Signals) error {
	name := cmdutil.Name(r.cmd.task())
	if r.cmd.waitLimit() != 0 && locks.IsOuterTask(ctx, r.server, name) {
		return exitcode.With(int(r.cmd.ConflictExitCode), fmt.Errorf("the run that has started this command is doing the task %q: it would wait for itself", name))
	}
	begun := false
	var end error
	stop := locks.ReportProgress(r.console, r.cmd.Verbose, func(ctx context.Context) locks.WaitStatus { return locks.TaskStatus(ctx, r.server, name) })
	done, err := r.server.Once(ctx, string(name), func(work context.Context, claim *dd.Claim) (string, error) {
		_ = stop(nil)
		begun = true
		r.claim = &taskClaim{claim, work.Done()}
		r.verbose(fmt.Sprintf("claimed the task %q: token %d, attempt %d", claim.Name(), claim.Token(), claim.Attempt))
		if end = cmdutil.ErrInterrupted; !interrupted() {
			end = r.runCommand(signals)
		}
		if !r.commandStarted {
			r.rollBackAttempt(ctx)
		}
		return "", r.attemptError(end)
	}, r.taskOptions()...)
	err = stop(err)
	switch {
	case !begun && interrupted():
		return cmdutil.ErrInterrupted
	case !begun && err != nil:
		return r.acquireError(err)
	case !begun && done.LeftOut:
		r.printSkipped(done.Result)
		return nil
	case !begun:
		text := "the task is done by " + done.Owner
		if done.Result != "" {
			text += ": " + done.Result
		}
		r.printSkipped(text)
		return nil
	case end != nil:
		return end
	case errors.Is(err, dd.ErrLost):
		return exitcode.With(exitcode.RunLost, fmt.Errorf("the command has succeeded, but the task was lost before its end and may be done again: %w", err))
	case err != nil:
		return exitcode.With(exitcode.RunUnavailable,
			fmt.Errorf("the command has succeeded, but no server could record it, so it may be run again: %w", err))
	}
	return nil
}

// rollBackAttempt undoes an attempt in which the command did not begin. The servers can do that only by forgetting the task, so a later attempt is
// not taken back.
func (r *job) rollBackAttempt(ctx context.Context) {
	if r.claim.Attempt > 1 {
		return
	}
	path := cmdutil.Name(r.claim.Name()).Path("tasks") + "?token=" + strconv.FormatUint(r.claim.Token(), 10)
	_, _ = r.server.Do(context.WithoutCancel(ctx), cmdutil.Request{Method: "DELETE", Path: path})
}

// attemptError is the error to report for a command that ended with end.
func (r *job) attemptError(end error) error {
	switch {
	case end == nil:
		return nil
	case errors.Is(end, cmdutil.ErrSilent):
		return fmt.Errorf("exit code %d", exitcode.Of(end))
	}
	return end
}

func (r *job) taskOptions() []dd.TaskOption {
	c := r.cmd
	options := append(c.TaskOptions(), dd.TTL(c.TTL.Value()), dd.Owner(cmp.Or(c.Owner, locks.DefaultOwner())), dd.Metadata(r.reason()))
	if left := r.remainingWait(); left >= 0 {
		options = append(options, dd.Wait(left))
	}
	return options
}

// taskClaim is a claim as a runLeaser.
type taskClaim struct {
	*dd.Claim
	lost <-chan struct{}
}

// Lost is part of runLeaser. While the command runs, the claim ends only by being lost.
func (c *taskClaim) Lost() <-chan struct{} { return c.lost }
