package locktable

import (
	"cmp"
	"errors"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

var statusOfVerdict = map[command.TaskVerdict]TaskStatus{
	command.TaskVerdict_VERDICT_DONE: TaskDone, command.TaskVerdict_VERDICT_FAILED: TaskFailed, command.TaskVerdict_VERDICT_RETRY: TaskOpen,
}

// CheckSettleTask validates a SettleTask.
func CheckSettleTask(s *command.Settings, v *command.SettleTask) error {
	if err := cmp.Or(CheckTaskName(s, v.GetName()), CheckTaskText(s, v.GetText()), checkOwner(s, v.GetOwner(), "")); err != nil {
		return err
	}
	if _, known := statusOfVerdict[v.GetVerdict()]; !known {
		return errors.New("the verdict must be done, failed or retry")
	}
	return checkSlot(v.GetSlotStart(), v.GetSlotEnd())
}

func (t *Table) settleTask(v *command.SettleTask) Outcome {
	if err := CheckSettleTask(t.settings, v); err != nil {
		return invalid(err)
	}
	x, to := t.tasks.Get(v.GetName()), statusOfVerdict[v.GetVerdict()]
	switch {
	case x == nil:
		return Outcome{Code: NoTask}
	case t.tasks.HasScheduledRuns(x):
		return t.settleScheduledRun(x, v, to)
	}
	switch i := t.tasks.Info(x); {
	case i.Token == v.GetToken() && i.Status == to && i.Text == v.GetText() && (to != TaskOpen || i.Attempts == 0):
		return Outcome{Code: Done, Task: i} // a retry
	case i.Token != v.GetToken():
		return t.taskChanged(i, staleToken, i.Name, i.Token, v.GetToken())
	case i.Status != TaskUnknown && i.Status != TaskFailed:
		return t.taskChanged(i, "task %q cannot be settled, because its status is neither failed nor unknown", i.Name)
	}
	if o := t.checkReplacement(x.Text(), v.GetText()); o != nil {
		return *o
	}
	t.tasks.Settle(x, to, v.GetText(), v.GetOwner())
	o := t.settled(x)
	if x.Over() {
		t.tasks.Serve(x.Lock())
	}
	return o
}

func (t *Table) settleScheduledRun(x *task.Task, v *command.SettleTask, to TaskStatus) Outcome {
	present, _ := t.Calendar(t.Now())
	isEarlier := v.GetEarlier() && v.GetSlotStart() <= present
	if v.GetSlotEnd() != 0 && !isEarlier && !t.isPresent(v.GetSlotStart(), v.GetSlotEnd()) {
		return Outcome{Code: SlotPassed}
	}
	if o := t.checkReplacement(x.Text(), v.GetText()); o != nil {
		return *o
	}
	start, end, changed, err := t.tasks.SettleScheduled(x, v, to)
	if err != nil {
		return t.taskChanged(t.tasks.Info(x), "task %q cannot be settled: %v", x.Name(), err)
	}
	run := t.tasks.Info(x)
	run.SlotStart, run.SlotEnd = start, end // the outcome says which run was settled
	if changed {
		t.settled(x)
		t.tasks.Serve(x.Lock())
	}
	return Outcome{Code: Done, Task: run}
}

// settled emits the event for a verdict on x, and returns its outcome.
func (t *Table) settled(x *task.Task) Outcome {
	i := t.tasks.Info(x)
	t.emit(taskEvent(EventTaskSettled, i))
	return Outcome{Code: Done, Task: i}
}
