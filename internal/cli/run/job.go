package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

// job is one run of a command.
type job struct {
	cmd     *Cmd
	console *cmdutil.Console
	server  *cmdutil.Client
	start   time.Time

	lock           *dd.Lease  // nil: there is none
	rateLimits     []string   // the locks of the lease that are rate limits
	claim          *taskClaim // nil: there is none
	commandStarted bool       // the command was started, or may have been
}

// print prints a line for a person.
func (r *job) print(text string) {
	_, _ = fmt.Fprintf(r.console.Err, "doubledutch: %s\n", cmdutil.Printable(strings.ReplaceAll(text, "\n", "; ")))
}

// verbose prints a line if --verbose is set.
func (r *job) verbose(text string) {
	if r.cmd.Verbose {
		r.print(text)
	}
}

// printSkipped says why there was nothing to do. If that is expected, it does so only at a terminal or with --verbose: cron would send each line as
// a mail.
func (r *job) printSkipped(text string) {
	expected := r.cmd.IfBusy == "skip" || r.cmd.Scheduled()
	if !expected || r.cmd.Verbose || cmdutil.IsTerminal(r.console.Err) {
		r.print(text)
	}
}

// reason says why the lock is held. It leaves out the arguments of the command, which may be secrets.
func (r *job) reason() string {
	if r.cmd.Reason != "" {
		return r.cmd.Reason
	}
	name := strings.ToValidUTF8(filepath.Base(r.console.Command[0]), "\uFFFD")
	return cmdutil.Printable(name)
}

// run acquires the lock and the task, runs the command, and releases them.
func (r *job) run(signals *supervise.Signals) (err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	interrupted := signals.Until(cancel)
	if r.cmd.HasLock() {
		r.lock, err = r.acquireLock(ctx)
		switch {
		case err != nil && interrupted():
			return cmdutil.ErrInterrupted
		case err != nil:
			return r.acquireError(err)
		}
		defer r.release()
		r.verbose(fmt.Sprintf("acquired %q after %s: token %d", locks.JoinNames(r.lock), cmdutil.FormatSeconds(time.Since(r.start).Seconds()), r.lock.Token()))
	}
	switch {
	case r.cmd.task() != "":
		return r.runOnce(ctx, interrupted, signals)
	case interrupted():
		return cmdutil.ErrInterrupted
	}
	return r.runCommand(signals)
}

func (r *job) acquireLock(ctx context.Context) (*dd.Lease, error) {
	var grant json.RawMessage
	request := &locks.Request{Options: &r.cmd.Options, Console: r.console, Server: r.server, Timeout: r.remainingWait(), Verbose: r.cmd.Verbose}
	lease, err := request.Acquire(ctx, dd.TTL(r.cmd.TTL.Value()), dd.Metadata(r.reason()), dd.Answer(&grant))
	if err == nil {
		r.rateLimits = locks.RateLimits(lease, grant)
	}
	return lease, err
}

// remainingWait is the rest of the wait. Negative: there is no limit.
func (r *job) remainingWait() time.Duration {
	limit := r.cmd.waitLimit()
	if limit <= 0 {
		return limit
	}
	return max(limit-time.Since(r.start), 0)
}

// acquireError returns how the program ends without the lock or the task.
func (r *job) acquireError(err error) error {
	switch {
	case errors.Is(err, dd.ErrHeld) && r.cmd.IfBusy == "skip":
		r.printSkipped(err.Error() + "; skipped")
		return nil
	case errors.Is(err, dd.ErrHeld):
		return exitcode.With(int(r.cmd.ConflictExitCode), err)
	case errors.Is(err, dd.ErrFailed), errors.Is(err, dd.ErrUnsettled):
		return exitcode.With(exitcode.RunTaskFailed, err)
	case errors.Is(err, dd.ErrUnavailable), errors.Is(err, dd.ErrUnknown):
		return exitcode.With(exitcode.RunUnavailable, err)
	}
	return exitcode.With(exitcode.RunFailed, err)
}

// lostReleaseTimeout is how long the release of a lost lock may take.
const lostReleaseTimeout = time.Second

// release releases the lock. It prints nothing about a lock that was lost, since run has already said so.
func (r *job) release() {
	if !r.commandStarted { // for example because the task was already done
		for _, name := range r.rateLimits {
			r.lock.Used(0, name)
		}
	}
	within := r.cmd.Timeout.Value()
	if r.lock.Err() != nil {
		within = lostReleaseTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	err := r.lock.Unlock(ctx)
	switch {
	case err == nil:
		r.verbose(fmt.Sprintf("released %q after %s", locks.JoinNames(r.lock), cmdutil.FormatSeconds(time.Since(r.start).Seconds())))
	case errors.Is(err, dd.ErrRefused) && len(r.rateLimits) > 0:
		r.print("usage was not reported: " + cmdutil.Message(err))
	case !errors.Is(err, dd.ErrLost) && within != lostReleaseTimeout:
		r.print(fmt.Sprintf("the lock could not be released and stays held for up to %s: %s", cmdutil.FormatSeconds(r.cmd.TTL.Seconds()), cmdutil.TrimProgramName(err)))
	}
}
