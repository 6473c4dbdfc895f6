package tasks

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
)

// This file has the reads by which "run" decides about the order of its lock and its task claim,
// and reports what it waits for. They are only hints: the claim itself decides whether the command runs.

const (
	// peekTimeout bounds one such read.
	peekTimeout = 2 * time.Second
	// maxEarlyClaim is how early the server accepts a claim for the next scheduled run, unless an
	// eighth of the period is less.
	maxEarlyClaim = 2 * time.Second
)

func peekTask(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) (task taskResponse, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	err := server.Get(ctx, name.Path("tasks"), &task)
	return task, err == nil
}

// LooksIdle reports whether a claim with these flags would probably find nothing to do. That
// includes a scheduled task that is running, unless the caller waits.
func (t *Flags) LooksIdle(ctx context.Context, server *cmdutil.Client, name cmdutil.Name, waits bool) bool {
	task, ok := peekTask(ctx, server, name)
	switch {
	case !ok:
		return false
	case task.Status == "running" && task.Paused == nil:
		return t.Scheduled() && !waits && !task.Reserved
	case task.Requested && task.Status != "running":
		return false
	case task.Paused != nil:
		return true
	case !t.Scheduled():
		return task.Status != "open"
	case task.Slot == nil || task.ClaimableIn == nil:
		return false
	case task.Schedule != nil && (task.Schedule.Every != t.Every.Seconds() ||
		task.Schedule.Cron != strings.Join(strings.Fields(string(t.Cron)), " ")):
		return false // the state is that of another schedule
	}
	return *task.ClaimableIn > min(maxEarlyClaim, task.Slot.End.Sub(task.Slot.Start)/8).Seconds()
}

// Waiters returns the highest revision that waits for a task, and whether a waiter would start
// its work at once. Both are zero if they are not known.
func Waiters(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) (newestRevision uint64, ready bool) {
	task, _ := peekTask(ctx, server, name)
	return slices.Max(append(task.WaitingRevisions, 0)), task.ReadyWaiters > 0
}

// Status describes a task that another client is running.
func Status(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) locks.WaitStatus {
	var task taskResponse
	if err := server.Get(ctx, name.Path("tasks"), &task); err != nil {
		return locks.UnreachableStatus(err)
	}
	if task.Status != "running" && task.Status != "open" {
		return locks.WaitStatus{}
	}

	return locks.WaitStatus{
		Text:        fmt.Sprintf("waiting for the task %q: %s", name, strings.TrimPrefix(task.summary(), "the task is ")),
		Fingerprint: fmt.Sprint(task.Status, task.Token, task.Progress),
	}
}

// IsOuter reports whether the run that encloses this process holds the claim on the task.
func IsOuter(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) bool {
	var task taskResponse
	return string(name) == os.Getenv("DOUBLEDUTCH_TASK") &&
		server.Get(ctx, name.Path("tasks"), &task) == nil && task.Status == "running" &&
		strconv.FormatUint(task.Token, 10) == strings.TrimSpace(os.Getenv("DOUBLEDUTCH_TASK_TOKEN"))
}

// OuterLockBlockingClaimant returns a lock of the enclosing run for which the claimant of the task
// waits, or "". A claimant with a lower revision than the given one is ignored, because it yields.
func OuterLockBlockingClaimant(ctx context.Context, server *cmdutil.Client, name cmdutil.Name, revision uint64) string {
	state, _ := peekTask(ctx, server, name)
	if !state.Reserved || state.Revision < revision {
		return ""
	}
	return locks.OuterLockAwaitedBy(ctx, server, state.Caller, state.Metadata)
}
