package v1

import (
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

var taskStatusNames = map[locktable.TaskStatus]string{
	locktable.TaskOpen:    "open",
	locktable.TaskRunning: "running",
	locktable.TaskDone:    "done",
	locktable.TaskFailed:  "failed",
	locktable.TaskUnknown: "unknown",
}

// appendClaim appends the response to a granted claim.
func appendClaim(b []byte, claim *command.ClaimTask, outcome *locktable.Outcome) []byte {
	b = appendString(b, `{"name":`, claim.GetName())
	b = appendString(b, `,"status":"claimed","key":`, claim.GetKey())
	b = appendNumber(b, `,"token":`, outcome.Token)
	b = appendNumber(b, `,"attempt":`, max(outcome.Task.Attempts, 1))
	b = appendFlags(appendRevision(b, outcome.Task), outcome.Task)
	b = appendLease(b, outcome)
	b = appendMillis(b, `,"waited":`, outcome.Waited)
	b = appendText(b, "error", outcome.Task.Text)
	return append(appendSlot(b, outcome.Task), '}')
}

// appendTask appends a task without its closing brace. withTexts adds the result, error
// and progress.
func appendTask(b []byte, info *locktable.TaskInfo, clock *wallClock, withTexts bool) []byte {
	b = appendString(b, `{"name":`, info.Name)
	b = appendString(b, `,"status":`, taskStatusNames[info.Status])
	b = appendNumber(b, `,"attempt":`, info.Attempts)
	b = appendFlags(appendRevision(b, info), info)
	if info.Skipped() {
		b = append(b, `,"skipped":true`...)
	}
	if info.MaxAttempts > 0 {
		b = appendNumber(b, `,"max_attempts":`, info.MaxAttempts)
	}
	if info.AtMostOnce {
		b = append(b, `,"at_most_once":true`...)
	}

	if info.Token > 0 {
		b = appendNumber(b, `,"token":`, info.Token)
	}
	if info.Token > 0 || info.Skipped() {
		b = appendWallTime(b, `,"since":`, info.Since, clock)
	}

	identity, owner := locktable.SplitOwner(info.Owner)
	b = appendText(b, "identity", identity)
	b = appendText(b, "owner", owner)
	b = appendText(b, "metadata", info.Metadata)
	if withTexts {
		b = appendText(b, "progress", info.Progress)
		b = appendText(b, textName(info), info.Text)
	}

	b = appendTaskTimes(b, info, clock)
	b = appendSlot(b, info)
	return appendNumber(b, `,"queue_length":`, info.Waiters)
}

// appendOutdated appends the response to a claim whose revision is lower than the task's, without
// its closing brace.
func appendOutdated(b []byte, info *locktable.TaskInfo) []byte {
	b = appendString(b, `{"name":`, info.Name)
	b = appendNumber(b, `,"status":"outdated","attempt":`, info.Attempts)
	return appendNumber(appendRevision(b, info), `,"queue_length":`, info.Waiters)
}

// appendRevision appends the task's revision, if it has one.
func appendRevision(b []byte, info *locktable.TaskInfo) []byte {
	if info.Revision == 0 {
		return b
	}
	return appendNumber(b, `,"revision":`, info.Revision)
}

// appendFlags appends the properties of a task that are present only if they are true.
func appendFlags(b []byte, info *locktable.TaskInfo) []byte {
	if info.Reserved {
		b = append(b, `,"reserved":true`...)
	}
	if info.Requested {
		b = append(b, `,"requested":true`...)
	}
	if info.IsManual() {
		b = append(b, `,"manual":true`...)
	}
	if info.OtherSchedule {
		b = append(b, `,"other_schedule":true`...)
	}
	return b
}

// appendTaskBriefly appends the task's state to a problem document.
func appendTaskBriefly(b []byte, info *locktable.TaskInfo) []byte {
	b = appendString(b, `,"task":{"status":`, taskStatusNames[info.Status])
	b = appendNumber(b, `,"attempt":`, info.Attempts)
	b = appendRevision(b, info)
	if info.Token > 0 {
		b = appendNumber(b, `,"token":`, info.Token)
	}
	return append(b, '}')
}

// textName returns the field name for the task's text: "result" or "error".
func textName(info *locktable.TaskInfo) string {
	if info.Status == locktable.TaskDone {
		return "result"
	}
	return "error"
}

func appendTaskTimes(b []byte, info *locktable.TaskInfo, clock *wallClock) []byte {
	if info.Status == locktable.TaskRunning {
		return appendLease(b, &locktable.Outcome{TTL: info.TTL, Deadline: info.Deadline, Now: clock.now})
	}

	if info.Ended > 0 {
		b = appendWallTime(b, `,"ended":`, info.Ended, clock)
	}
	if info.ClaimableAt != locktable.Never {
		b = appendMillisUp(b, `,"claimable_in":`, max(0, info.ClaimableAt.Sub(clock.now)))
	}
	if info.Status >= locktable.TaskDone && info.KeepUntil != locktable.Never {
		b = appendMillisUp(b, `,"forgotten_in":`, max(0, info.KeepUntil.Sub(clock.now)))
	}
	return b
}

// appendSlot appends the period of the task's scheduled run, if it has one.
func appendSlot(b []byte, info *locktable.TaskInfo) []byte {
	if info.SlotEnd == 0 {
		return b
	}
	b = appendTime(b, `,"slot":{"start":`, time.Unix(0, info.SlotStart))
	return append(appendTime(b, `,"end":`, time.Unix(0, info.SlotEnd)), '}')
}

// appendFailed appends the response to a failed attempt, without its closing brace.
func appendFailed(b []byte, outcome *locktable.Outcome) []byte {
	status := "failed" // the status if there is no record
	if outcome.Task != nil && outcome.Task.Status != 0 {
		status = taskStatusNames[outcome.Task.Status]
	}
	b = appendString(b, `{"status":`, status)
	if outcome.Task != nil && outcome.Task.Status == locktable.TaskOpen {
		b = appendMillisUp(b, `,"claimable_in":`, max(0, outcome.Task.ClaimableAt.Sub(outcome.Now)))
	}
	return b
}

// describeTask describes the task's state in a sentence.
func describeTask(info *locktable.TaskInfo) string {
	switch info.Status {
	case locktable.TaskRunning:
		return "The task is running attempt " + strconv.Itoa(int(info.Attempts)) +
			" with fencing token " + strconv.FormatUint(info.Token, 10) + "."
	case locktable.TaskOpen:
		if info.Attempts == 0 {
			return "The task is open."
		}
		return "The task is open: its last attempt did not succeed."
	case locktable.TaskDone:
		if info.Skipped() {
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
