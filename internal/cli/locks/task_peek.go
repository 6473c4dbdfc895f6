package locks

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// This file has the reads by which "run" decides about the order of its lock and its task claim.
// They are only hints: the claim itself decides whether the command runs.

const (
	// peekTimeout bounds one such read.
	peekTimeout = 2 * time.Second
	// maxEarlyClaim is how early the server accepts a claim for the next scheduled run, unless an
	// eighth of the period is less.
	maxEarlyClaim = 2 * time.Second
)

func peekTask(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) (a taskResponse, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	err := server.Get(ctx, name.Path("tasks"), &a)
	return a, err == nil
}

// LooksIdle reports whether a claim with these flags would probably find nothing to do. That
// includes a scheduled task that is running, unless the caller waits.
func (t *TaskFlags) LooksIdle(ctx context.Context, server *cmdutil.Client, name cmdutil.Name, waits bool) bool {
	a, ok := peekTask(ctx, server, name)
	switch {
	case !ok:
		return false
	case a.Status == "running" && a.Paused == nil:
		return t.Scheduled() && !waits && !a.Reserved
	case a.Requested && a.Status != "running":
		return false
	case a.Paused != nil:
		return true
	case !t.Scheduled():
		return a.Status != "open"
	case a.Slot == nil || a.ClaimableIn == nil:
		return false
	case a.Schedule != nil && (a.Schedule.Every != t.Every.Seconds() || a.Schedule.Cron != strings.Join(strings.Fields(string(t.Cron)), " ")):
		return false // the state is that of another schedule
	}
	return *a.ClaimableIn > min(maxEarlyClaim, a.Slot.End.Sub(a.Slot.Start)/8).Seconds()
}

// TaskWaiters returns the highest revision that waits for a task, and whether a waiter would start
// its work at once. Both are zero if they are not known.
func TaskWaiters(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) (newestRevision uint64, ready bool) {
	a, _ := peekTask(ctx, server, name)
	return slices.Max(append(a.WaitingRevisions, 0)), a.ReadyWaiters > 0
}
