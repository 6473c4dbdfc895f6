package locktable

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// CheckControlTask validates a ControlTask.
func CheckControlTask(s *command.Settings, c *command.ControlTask) error {
	switch action := c.GetAction(); {
	case action < command.TaskControl_CONTROL_PAUSE || action > command.TaskControl_CONTROL_TRIGGER:
		return errors.New("the action must be pause, resume or trigger")
	case c.GetOwner() == "":
		return errors.New("the operator must have a name")
	case len(c.GetReason()) > task.MaxReason:
		return fmt.Errorf("the reason is longer than %d bytes", task.MaxReason)
	}
	return cmp.Or(
		CheckTaskName(s, c.GetName()), checkOwner(s, c.GetOwner(), ""), checkText("the reason", c.GetReason(), false),
		checkDuration("the duration of the pause", time.Duration(c.GetDuration()), 0, int64(task.MaxDuration)),
	)
}

func (t *Table) controlTask(c *command.ControlTask) Outcome {
	if err := CheckControlTask(t.settings, c); err != nil {
		return invalid(err)
	}
	x := t.tasks.Get(c.GetName())
	switch {
	case x == nil:
		return Outcome{Code: NoTask}
	case !t.tasks.HasScheduledRuns(x):
		return t.taskChanged(t.tasks.Info(x), "task %q has no schedule, and only a scheduled job can be paused, resumed or triggered", x.Name())
	}
	switch c.GetAction() {
	case command.TaskControl_CONTROL_PAUSE:
		if o := t.checkTextSpace(len(c.GetOwner()) + len(c.GetReason())); o != nil {
			return *o
		}
		t.tasks.Pause(x, time.Duration(c.GetDuration()), c.GetOwner(), c.GetReason())
	case command.TaskControl_CONTROL_RESUME:
		t.tasks.Resume(x, c.GetOwner())
	default:
		if err := t.tasks.Trigger(x, c.GetOwner()); err != nil {
			return t.taskChanged(t.tasks.Info(x), "task %q cannot be triggered: %v", x.Name(), err)
		}
	}
	t.tasks.Serve(x.Lock())
	return Outcome{Code: Done}
}
