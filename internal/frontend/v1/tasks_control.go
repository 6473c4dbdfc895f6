package v1

import (
	"cmp"
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file pauses, resumes and triggers scheduled tasks.

// controlBody is the body of POST /v1/tasks/{name}/pause, /resume and /trigger.
type controlBody struct {
	owner, reason string
	duration      time.Duration
}

var (
	ownerField    = bind("owner", readString, func(b *controlBody) *string { return &b.owner })
	controlFields = []field[controlBody]{ownerField}
	pauseFields   = []field[controlBody]{
		ownerField,
		bind("reason", readString, func(b *controlBody) *string { return &b.reason }),
		bind("duration", readTTL, func(b *controlBody) *time.Duration { return &b.duration }),
	}
)

// pauseTask handles POST /v1/tasks/{name}/pause.
func (s *Frontend) pauseTask(c *call) error {
	return s.controlTask(c, command.TaskControl_CONTROL_PAUSE, pauseFields, `{"paused":true`)
}

// resumeTask handles POST /v1/tasks/{name}/resume.
func (s *Frontend) resumeTask(c *call) error {
	return s.controlTask(c, command.TaskControl_CONTROL_RESUME, controlFields, `{"paused":false`)
}

// triggerTask handles POST /v1/tasks/{name}/trigger.
func (s *Frontend) triggerTask(c *call) error {
	return s.controlTask(c, command.TaskControl_CONTROL_TRIGGER, controlFields, `{"requested":true`)
}

// controlTask submits an action. response is the start of the body for a success.
func (s *Frontend) controlTask(c *call, action command.TaskControl, fields []field[controlBody], response string) error {
	var body controlBody
	if err := httpserver.ReadBody(c, &body, fields); err != nil {
		return err
	}
	name, owner := c.Params[0], cmp.Or(body.owner, "an operator")
	if err := s.checkTaskName(c, name); err != nil {
		return err
	}
	// The fields are added one by one, so that an error names the one that is invalid.
	control := &command.ControlTask{Name: name, Action: action, Owner: owner}
	check := func(field string) error {
		return s.checkField(c, field, func(set *command.Settings) error { return locktable.CheckControlTask(set, control) })
	}
	errOwner := check("owner")
	control.Reason = body.reason
	errReason := check("reason")
	control.Duration = int64(body.duration)
	if err := cmp.Or(errOwner, errReason, check("duration")); err != nil {
		return err
	}
	out, err := s.svc.Do(c, command.FromControlTask(control))
	if err != nil {
		return err
	}
	if out.Code != locktable.Done {
		return taskError(&out)
	}
	b := append(c.Buf[:0], response...)
	if body.duration > 0 {
		clock := s.wallClockSince(out.Now, 0)
		b = appendTime(b, `,"until":`, clock.at(out.Now).Add(body.duration))
	}
	c.Buf = append(b, '}')
	return c.JSON(http.StatusOK)
}

func appendPause(b []byte, p *task.Pause) []byte {
	b = appendTime(b, `{"since":`, time.Unix(0, p.Since))
	if p.Until != task.Indefinitely {
		b = appendTime(b, `,"until":`, time.Unix(0, p.Until))
	}
	b = appendText(appendString(b, `,"by":`, diagnostics.Owner(p.Owner)), "reason", p.Reason)
	if p.ResumedBy != "" {
		b = appendString(b, `,"resumed_by":`, diagnostics.Owner(p.ResumedBy))
	}
	return append(b, '}')
}
