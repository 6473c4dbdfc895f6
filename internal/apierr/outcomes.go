package apierr

import (
	"cmp"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// outcomes maps each rejection by the lock table to its error code and a generic message. The
// message is used only if the outcome has no Detail, as for a replayed request.
var outcomes = map[locktable.Code]Error{
	locktable.Held:     {Code: CodeHeld},     // see HeldDetail
	locktable.Deadlock: {Code: CodeDeadlock}, // see deadlockDetail
	locktable.Broken: {
		Code:   CodeBroken,
		Detail: "The lease was force-released by an operator.",
	},
	locktable.Cancelled: {
		Code:   CodeCancelled,
		Detail: "The request was removed from the queue before it was granted. Acquire again with a new lock key.",
	},
	locktable.ModeMismatch: {
		Code:   CodeModeMismatch,
		Detail: "The lock is in use with different options. All its clients must agree on slots and per, and a session cannot hold it in both modes.",
	},
	locktable.TooFewSlots: {
		Code:   CodeTooFewSlots,
		Detail: "The request asks for more permits than the lock's limit allows.",
	},
	locktable.KeySpent: {
		Code:   CodeKeySpent,
		Detail: "This lock key or session ID has already been used. Generate a new one for each acquire or session.",
	},
	locktable.KeyInUse: {
		Code:   CodeKeyInUse,
		Detail: "This lock key or session ID is in use by a different request. Generate a new one for each acquire or session.",
	},
	locktable.NotHeld: {
		Code:   CodeNotHeld,
		Detail: "This lock key does not hold the lock with this name. Check the name. If it is right, the lease has ended; acquire the lock again.",
	},
	locktable.NoSuccessor: {
		Code:   CodeNoSuccessor,
		Detail: "Cannot hand over the lock: it must have exactly one holder, and an eligible waiter with the given owner.",
	},
	locktable.NoSession: {
		Code:   CodeNoSession,
		Detail: "The session does not exist. If it did before, it has ended; open a new session.",
	},
	locktable.SessionPrivate: {
		Code:   CodeSessionPrivate,
		Detail: "This ID is the lock key of a single lease, not a session. Open a session first.",
	},
	locktable.TooManyLocks: {
		Code:   CodeTooManyLocks,
		Detail: "The server has reached its maximum number of locks.",
	},
	locktable.TooManyWaiters: {
		Code:   CodeTooManyWaiters,
		Detail: "The queue of this lock is full. Retry later.",
	},
	locktable.TooManySessions: {
		Code:   CodeTooManySessions,
		Detail: "The server has reached its maximum number of sessions.",
	},
	locktable.TooManyKeys: {
		Code:   CodeTooManyKeys,
		Detail: "The maximum number of leases and waiters has been reached. Release unused locks.",
	},
	locktable.TooManyHolders: {
		Code:   CodeTooManyHolders,
		Detail: "The lock has reached its maximum number of holders. Retry later.",
	},
	locktable.TooMuchText: {
		Code:   CodeTooMuchText,
		Detail: "The server has reached its memory limit for names, owners, metadata and task results. Release unused locks and delete finished tasks.",
	},
	locktable.TooManyTasks: {
		Code:   CodeTooManyTasks,
		Detail: "The server has reached its maximum number of tasks. Delete finished tasks, or give them a retention with keep.",
	},
	locktable.ShareUsed: {
		Code:   CodeShareUsed,
		Detail: "Quota exceeded: your access token has reached its maximum number of leases and waiters. Release some, or ask an administrator to raise the quota.",
	},
	locktable.AccessChanged: {
		Code:   CodeRefused,
		Detail: "Another request changed the access tokens concurrently. Check them and retry.",
	},
	locktable.NoTask: {
		Code:   CodeNoTask,
		Detail: "The server has no record of this task.",
	},
	locktable.NotClaimant: {
		Code:   CodeNotClaimant,
		Detail: "This key does not hold the claim on the task.",
	},
	locktable.TaskChanged: {
		Code:   CodeTaskChanged,
		Detail: "The request does not match the task's current fencing token and status.",
	},
	locktable.SlotPassed: {
		Code:   CodeSlotPassed,
		Detail: "The scheduled run passed while the claim was being processed, for example because the cluster's wall clock was set. Retry the claim.",
	},
	locktable.RequestTooOld: {
		Code:   CodeRequestTooOld,
		Detail: "The session no longer stores the outcome of this sequence number. Read the session to see what it holds.",
	},
	locktable.RequestMismatch: {
		Code:   CodeRequestMismatch,
		Detail: "This sequence number was already used for a different request. Use a new number for each request.",
	},
}

// FromOutcome converts a rejection by the lock table into an *Error.
func FromOutcome(outcome *locktable.Outcome) error {
	if outcome.Code == locktable.Invalid {
		return New(CodeInvalidRequest, Sentence(outcome.Detail))
	}
	apiErr, ok := outcomes[outcome.Code]
	if !ok {
		return Internal(fmt.Errorf("unexpected outcome %v", outcome.Code))
	}

	switch {
	case outcome.Code == locktable.Held:
		apiErr.Held, apiErr.Detail = outcome, HeldDetail("", outcome)
		return &apiErr
	case outcome.Code == locktable.Deadlock && outcome.Detail == "":
		apiErr.Cycle, apiErr.Detail = outcome.Cycle, deadlockDetail(outcome.Cycle)
		return &apiErr
	case outcome.Code == locktable.Broken && outcome.Detail != "":
		apiErr.Detail = Sentence(brokenPrefix + " " + outcome.Detail)
		return &apiErr
	case outcome.Code == locktable.ModeMismatch && outcome.Slots > 0:
		apiErr.Slots, apiErr.Per = outcome.Slots, outcome.Permits.Per
		apiErr.Detail = fmt.Sprintf(
			"The lock is in use with %d permits%s. All its clients must pass the same slots and per.",
			apiErr.Slots, perWindow(apiErr.Per))
	case outcome.Code == locktable.TooFewSlots:
		apiErr.Slots = outcome.Slots
		apiErr.Detail = fmt.Sprintf(
			"The request asks for more permits than the lock's limit of %d. Lower take, or raise the limit.",
			apiErr.Slots)
	}

	if outcome.Detail != "" {
		apiErr.Detail = Sentence(outcome.Detail)
	}
	isLimitOfOneSession := outcome.Code == locktable.TooManyKeys && !strings.HasPrefix(outcome.Detail, "the server ")
	if remedy, found := limitRemedies[outcome.Code]; found && !isLimitOfOneSession {
		apiErr.Detail += " " + remedy + ", whose default depends on the server's memory."
	}
	return &apiErr
}

// limitRemedies name the flags of the lock table's limits.
var limitRemedies = map[locktable.Code]string{
	locktable.TooManyLocks:    "Release unused locks, or raise --max-locks",
	locktable.TooManyKeys:     "Release unused leases, or raise --max-leases",
	locktable.TooManySessions: "End unused sessions, or raise --max-sessions",
}

// HeldDetail explains why a lock was not granted. The name may be empty. The outcome describes the
// lock as it is now, which for a replayed request can differ from when the request was rejected.
func HeldDetail(name string, outcome *locktable.Outcome) string {
	lock := "The lock"
	if name != "" {
		lock = "Lock " + Quote(name)
	}

	holder, lockDelay := outcome.Holder, BlockedFor(outcome)
	switch {
	case holder == nil:
		return lock + " is held by another client."
	case holder.Paused:
		return lock + " is paused: an operator has set its limit to 0."
	case lockDelay > 0:
		return fmt.Sprintf(
			"%s has no holder, but a lock delay blocks it for another %s seconds because its last lease was not released.",
			lock, seconds(lockDelay.Truncate(time.Millisecond)))
	case outcome.BlockedBy != nil &&
		(holder.Holders == 0 || holder.Taken < uint64(holder.Slots) || holder.Mode == locktable.Shared):
		return lock + " is blocked by " + describeBlocker(name, outcome.BlockedBy) + "."
	case holder.Per > 0:
		return fmt.Sprintf("%s is rate limited: %d of %d permits%s are used%s.",
			lock, holder.Taken, holder.Slots, perWindow(holder.Per), queuedAhead(holder))
	case holder.Holders == 0 && holder.Waiters > 0:
		return lock + " has no holder, but is reserved for a waiter that queued earlier."
	case holder.Holders == 0:
		return lock + " was held when this request was first processed, but is free now. Send a new request."
	case holder.Slots > 0:
		return fmt.Sprintf("%s has %d of its %d permits in use%s.",
			lock, holder.Taken, holder.Slots, queuedAhead(holder))
	case outcome.Waited > 0:
		return fmt.Sprintf("%s was still held by another client when the wait timed out after %s seconds.",
			lock, seconds(outcome.Waited.Truncate(time.Millisecond)))
	}
	return lock + " is held by another client."
}

// describeBlocker describes what blocks the named lock because of a subtree lock. The name may be
// empty.
func describeBlocker(name string, blocker *locktable.Blocker) string {
	other := "the related lock " + Quote(blocker.Name)
	switch {
	case blocker.Name == "":
		return "a subtree lock that you may not read"
	case locktable.Covers(blocker.Name, name):
		other = "subtree lock " + Quote(blocker.Name)
	case name != "":
		other = "lock " + Quote(blocker.Name) + " in its subtree"
	}

	switch {
	case blocker.Queued:
		return other + ", for which " + ownerName(blocker.Owner) + " queued earlier"
	case blocker.Token > 0:
		return other + ", which " + ownerName(blocker.Owner) + " holds"
	}
	return "a lock delay on " + other
}

func queuedAhead(holder *locktable.Holder) string {
	if holder.Waiters == 0 {
		return ""
	}
	return fmt.Sprintf(", and the queue length is %d", holder.Waiters)
}

// perWindow describes the window of a rate limit. It is empty for a semaphore.
func perWindow(per time.Duration) string {
	if per == 0 {
		return ""
	}
	return " per " + seconds(per) + " seconds"
}

// deadlockDetail describes a deadlock cycle.
func deadlockDetail(cycle *locktable.Chain) string {
	if cycle == nil || len(cycle.Waits) == 0 {
		return "Deadlock detected: the request would have waited for its own session. Release the session's locks and retry."
	}

	var steps []string
	for _, wait := range cycle.Waits[:min(len(cycle.Waits), maxCycleSteps)] {
		switch {
		case wait.Lock == "":
			steps = append(steps, "a client waits for a lock that you may not read")
		case wait.Via != "":
			steps = append(steps, fmt.Sprintf("%s waits for %q, blocked by %s on %q",
				ownerName(wait.Owner), wait.Lock, ownerName(wait.HeldBy), wait.Via))
		case wait.Queued:
			steps = append(steps, fmt.Sprintf("%s waits for %q, queued behind %s",
				ownerName(wait.Owner), wait.Lock, ownerName(wait.HeldBy)))
		default:
			steps = append(steps, fmt.Sprintf("%s waits for %q, held by %s",
				ownerName(wait.Owner), wait.Lock, ownerName(wait.HeldBy)))
		}
	}

	if len(cycle.Waits) > maxCycleSteps {
		steps = append(steps, "and so on")
	}
	return "Deadlock detected: " + strings.Join(steps, "; ") + "."
}

func ownerName(owner string) string {
	return cmp.Or(locktable.DisplayOwner(owner), "an unnamed client")
}

// OutcomeCodes yields each rejection code of the lock table with its API error code.
func OutcomeCodes() iter.Seq2[locktable.Code, Code] {
	return func(yield func(locktable.Code, Code) bool) {
		for code, apiErr := range outcomes {
			if !yield(code, apiErr.Code) {
				return
			}
		}
	}
}

// BlockedFor returns the remaining lock delay of a lock that has no holder.
func BlockedFor(outcome *locktable.Outcome) time.Duration {
	if outcome.Holder == nil || outcome.Holder.Holders > 0 {
		return 0
	}
	return max(0, outcome.Holder.Deadline.Sub(outcome.Now))
}

// maxCycleSteps is how many steps of a deadlock cycle a message lists.
const maxCycleSteps = 8

// seconds formats d as a decimal number of seconds.
func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
