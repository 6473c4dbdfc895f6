package v1

import (
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

var taskStatusNames = map[locktable.TaskStatus]string{
	locktable.TaskOpen: "open", locktable.TaskRunning: "running", locktable.TaskDone: "done",
	locktable.TaskFailed: "failed", locktable.TaskUnknown: "unknown",
}

// appendClaim appends the response to a granted claim.
func appendClaim(b []byte, a *command.ClaimTask, out *locktable.Outcome) []byte {
	b = appendString(b, `{"name":`, a.GetName())
	b = appendString(b, `,"status":"claimed","key":`, a.GetKey())
	b = appendNumber(b, `,"token":`, out.Token)
	b = appendNumber(b, `,"attempt":`, max(out.Task.Attempts, 1))
	b = appendFlags(appendRevision(b, out.Task), out.Task)
	b = appendLease(b, out)
	b = appendMillis(b, `,"waited":`, out.Waited)
	b = appendText(b, "error", out.Task.Text)
	return append(appendSlot(b, out.Task), '}')
}

// appendTask appends a task without its closing brace. With texts, it includes the result, error
// and progress.
func appendTask(b []byte, t *locktable.TaskInfo, clock *wallClock, texts bool) []byte {
	b = appendString(b, `{"name":`, t.Name)
	b = appendString(b, `,"status":`, taskStatusNames[t.Status])
	b = appendNumber(b, `,"attempt":`, t.Attempts)
	b = appendFlags(appendRevision(b, t), t)
	if t.Skipped() {
		b = append(b, `,"skipped":true`...)
	}
	if t.MaxAttempts > 0 {
		b = appendNumber(b, `,"max_attempts":`, t.MaxAttempts)
	}
	if t.AtMostOnce {
		b = append(b, `,"at_most_once":true`...)
	}
	if t.Token > 0 {
		b = appendNumber(b, `,"token":`, t.Token)
	}
	if t.Token > 0 || t.Skipped() {
		b = appendSince(append(b, ','), t.Since, clock)
	}
	identity, owner := locktable.SplitOwner(t.Owner)
	b = appendText(b, "identity", identity)
	b = appendText(b, "owner", owner)
	b = appendText(b, "metadata", t.Metadata)
	if texts {
		b = appendText(b, "progress", t.Progress)
		b = appendText(b, textName(t), t.Text)
	}
	b = appendTaskTimes(b, t, clock)
	b = appendSlot(b, t)
	return appendNumber(b, `,"queue_length":`, t.Waiters)
}

// appendOutdated appends the response to a claim whose revision is lower than the task's, without
// its closing brace.
func appendOutdated(b []byte, t *locktable.TaskInfo) []byte {
	b = appendString(b, `{"name":`, t.Name)
	b = appendNumber(b, `,"status":"outdated","attempt":`, t.Attempts)
	return appendNumber(appendRevision(b, t), `,"queue_length":`, t.Waiters)
}

// appendRevision appends the task's revision, if it has one.
func appendRevision(b []byte, t *locktable.TaskInfo) []byte {
	if t.Revision == 0 {
		return b
	}
	return appendNumber(b, `,"revision":`, t.Revision)
}

// appendFlags appends the properties of a task that are present only if they are true.
func appendFlags(b []byte, t *locktable.TaskInfo) []byte {
	if t.Reserved {
		b = append(b, `,"reserved":true`...)
	}
	if t.Requested {
		b = append(b, `,"requested":true`...)
	}
	if t.IsManual() {
		b = append(b, `,"manual":true`...)
	}
	if t.OtherSchedule {
		b = append(b, `,"other_schedule":true`...)
	}
	return b
}

// appendTaskBriefly appends the task's state to a problem document.
func appendTaskBriefly(b []byte, t *locktable.TaskInfo) []byte {
	b = appendString(b, `,"task":{"status":`, taskStatusNames[t.Status])
	b = appendNumber(b, `,"attempt":`, t.Attempts)
	b = appendRevision(b, t)
	if t.Token > 0 {
		b = appendNumber(b, `,"token":`, t.Token)
	}
	return append(b, '}')
}

// textName returns the field name for the task's text: "result" or "error".
func textName(t *locktable.TaskInfo) string {
	if t.Status == locktable.TaskDone {
		return "result"
	}
	return "error"
}

func appendTaskTimes(b []byte, t *locktable.TaskInfo, clock *wallClock) []byte {
	if t.Status == locktable.TaskRunning {
		return appendLease(b, &locktable.Outcome{TTL: t.TTL, Deadline: t.Deadline, Now: clock.now})
	}
	if t.Ended > 0 {
		b = appendWallTime(b, `,"ended":`, t.Ended, clock)
	}
	if t.ClaimableAt != locktable.Never {
		b = appendMillisUp(b, `,"claimable_in":`, max(0, t.ClaimableAt.Sub(clock.now)))
	}
	if t.Status >= locktable.TaskDone && t.KeepUntil != locktable.Never {
		b = appendMillisUp(b, `,"forgotten_in":`, max(0, t.KeepUntil.Sub(clock.now)))
	}
	return b
}

// appendSlot appends the period of the task's scheduled run, if it has one.
func appendSlot(b []byte, t *locktable.TaskInfo) []byte {
	if t.SlotEnd == 0 {
		return b
	}
	b = appendTime(b, `,"slot":{"start":`, time.Unix(0, t.SlotStart))
	return append(appendTime(b, `,"end":`, time.Unix(0, t.SlotEnd)), '}')
}

// appendFailed appends the response to a failed attempt, without its closing brace.
func appendFailed(b []byte, out *locktable.Outcome) []byte {
	status := "failed" // the status if there is no record
	if out.Task != nil && out.Task.Status != 0 {
		status = taskStatusNames[out.Task.Status]
	}
	b = appendString(b, `{"status":`, status)
	if out.Task != nil && out.Task.Status == locktable.TaskOpen {
		b = appendMillisUp(b, `,"claimable_in":`, max(0, out.Task.ClaimableAt.Sub(out.Now)))
	}
	return b
}

// describeTask describes the task's state in a sentence.
func describeTask(t *locktable.TaskInfo) string {
	switch t.Status {
	case locktable.TaskRunning:
		return "The task is running attempt " + strconv.Itoa(int(t.Attempts)) + " with fencing token " + strconv.FormatUint(t.Token, 10) + "."
	case locktable.TaskOpen:
		if t.Attempts == 0 {
			return "The task is open."
		}
		return "The task is open: its last attempt did not succeed."
	case locktable.TaskDone:
		if t.Skipped() {
			return "The task's latest run was skipped."
		}
		return "The task is done."
	case locktable.TaskFailed:
		return "The task has failed."
	case locktable.TaskUnknown:
		return "The task's outcome is unknown: its claim ended without a result."
	}
	return "The task has no record."
}
