package locktable

import (
	"errors"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file connects package task to the table.

// MaxRevision is the highest revision of a task.
const MaxRevision = task.MaxRevision

// The task operations that can carry a sequence number; see requests.go.
const (
	opClaimTask uint32 = iota + 5
	opFinishTask
	opRenewTask
)

// CheckTaskName validates a task name by the rules of CheckName.
func CheckTaskName(s *command.Settings, name string) error {
	return checkName(s, "the task's name", name)
}

// CheckTaskText validates a result, error or progress report: up to Settings.MaxResult bytes of
// UTF-8 without control characters, except tabs and line breaks.
func CheckTaskText(s *command.Settings, text string) error {
	if len(text) > MaxResult(s) {
		return errors.New("the text is longer than " + strconv.Itoa(MaxResult(s)) + " bytes")
	}
	return checkText("the text", text, true)
}

// CheckTaskOutput validates the output of a failed attempt: up to task.MaxOutput bytes of such text.
func CheckTaskOutput(output string) error {
	if len(output) > task.MaxOutput {
		return errors.New("the output is longer than " + strconv.Itoa(task.MaxOutput) + " bytes")
	}
	return checkText("the output", output, true)
}

// Owner implements task.Host.
func (observer) Owner(c *grant.Claim) string { return ownerName(c) }

// Deleting emits the event for the deletion of x, which no longer counts against a quota.
func (t observer) Deleting(x *task.Task) {
	i := t.tasks.Info(x)
	t.addUsage(i.Owner, quotaUsage{tasks: -1})
	if c := x.Claimant(); c != nil {
		t.emitClaim(c, EventTaskForgotten).HeldFor = t.Now().Sub(c.Since())
		return
	}
	t.emit(taskEvent(EventTaskForgotten, i))
}

// attemptStarted records that c has claimed its task, which now counts against the quota of c.
func (t observer) attemptStarted(c *grant.Claim) {
	t.addUsage(t.tasks.Started(c), quotaUsage{tasks: -1})
	t.addUsage(ownerName(c), quotaUsage{tasks: 1})
	t.emitGrant(c, EventTaskClaimed)
}

// attemptEnded records that the claim c has ended.
func (t observer) attemptEnded(c *grant.Claim, h grant.EndReason, spent bool) {
	notStarted := t.tasks.Of(c.Lock()).Reserved() || t.isUndelivered(c)
	kind, counts := EventTaskLost, spent && (h == grant.Finished || !notStarted)
	switch {
	case h == grant.Broken:
		return // the record is being deleted; see Deleting
	case !counts:
		kind = EventTaskTakenBack
	case h == grant.Finished:
		kind = EventTaskDone
	case h == grant.Failed:
		kind = EventTaskFailed
	}
	// A revoked revision returns the record to its previous owner.
	t.addUsage(ownerName(c), quotaUsage{tasks: -1})
	t.addUsage(t.tasks.Ended(c, h, counts), quotaUsage{tasks: 1})
	t.emitClaim(c, kind).HeldFor = t.Now().Sub(c.Since())
}

// taskWaitEnding returns the event for a waiter that has left a task.
func taskWaitEnding(h grant.EndReason) EventKind {
	switch h {
	case grant.TimedOut:
		return EventTaskWaitEnded
	case grant.Outdated:
		return EventTaskOutdated
	}
	return EventTaskCancelled
}

// taskEvent returns an event about a task that is not running.
func taskEvent(kind EventKind, i *TaskInfo) Event {
	return Event{Kind: kind, Lock: i.Name, Token: i.Token, Owner: i.Owner, Metadata: i.Metadata, Task: i}
}

// withTask adds the task's state to the outcomes that report it.
func (t *Table) withTask(o Outcome, name string) Outcome {
	switch o.Code {
	case NotClaimable, Outdated, NotClaimant, Finished, Renewed, TaskChanged:
		if o.Task == nil {
			o.Task = t.tasks.Describe(name)
		}
	}
	return o
}

// Task describes a task. It returns false if there is no record.
func (t *Table) Task(name string) (TaskInfo, bool) {
	x := t.tasks.Get(name)
	if x == nil {
		return TaskInfo{}, false
	}
	return *t.tasks.Info(x), true
}

// TaskReport describes a task with its schedules and history. It returns false if there is no
// record. It takes time linear in the task's queue.
func (t *Table) TaskReport(name string) (task.Report, bool) { return t.tasks.Report(name) }

// TaskReports lists up to limit tasks of an index whose names start with prefix and sort after the
// name after, in byte order. The reports omit the details of the waiters.
func (t *Table) TaskReports(index task.Index, prefix, after string, limit int) []task.Report {
	return t.tasks.Reports(index, prefix, after, limit)
}
