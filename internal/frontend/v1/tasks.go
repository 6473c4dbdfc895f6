package v1

import (
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// postTask handles POST /v1/tasks/{name}, a claim. It responds with 200 and the task's status
// whether or not the claim is granted.
func (s *Frontend) postTask(c *call) error {
	var body claimBody
	if err := httpserver.ReadBody(c, &body, claimFields); err != nil {
		return err
	}
	body.clientStartWithin = announcedStartWithin(c)
	a, err := body.command()
	if err != nil {
		return err
	}
	plan, err := body.schedule()
	if err != nil {
		return err
	}
	a.Name, a.Reserve = c.Params[0], s.reserves(c)
	if a.Request, err = sequenceNumberWithKey(c, a.GetSession(), a.GetKey()); err != nil {
		return err
	}
	policy := service.Policy{NewKey: a.GetKey() == "", Poll: body.poll}
	if err := s.applyDefaults(c, a.GetSession(), &a.Key, &a.Ttl); err != nil {
		return err
	}
	if err := s.checkTaskName(c, a.GetName()); err != nil {
		return err
	}
	if err := s.check(c, apierr.CodeInvalidRequest, func(set *command.Settings) error { return locktable.CheckClaimTask(set, a) }); err != nil {
		return err
	}
	if err := s.checkTaskText(c, "cannot_start", body.cannotStart); err != nil {
		return err
	}
	a, out, err := s.claim(c, a, &body, plan, policy)
	if err != nil {
		return err
	}
	return s.respondClaim(c, a, &out)
}

// reserves reports whether the request asks for a reserved claim, and the cluster supports that.
func (s *Frontend) reserves(c *call) bool {
	return c.R.Header.Get(headerReserve) == "true" && s.level() >= command.VersionReservedClaims
}

// level returns the cluster version as this node knows it.
func (s *Frontend) level() (level uint32) {
	s.backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) { level = t.Level() })
	return level
}

func (s *Frontend) checkTaskName(c *call, name string) error {
	return s.check(c, apierr.CodeInvalidName, func(set *command.Settings) error { return locktable.CheckTaskName(set, name) })
}

// respondClaim writes the response to a claim.
func (s *Frontend) respondClaim(c *call, a *command.ClaimTask, out *locktable.Outcome) error {
	switch out.Code {
	case locktable.Granted:
		if out.Task == nil {
			out.Task = s.taskNow(a.GetName())
		}
		c.Buf = appendClaim(c.Buf[:0], a, out)
		return c.JSON(http.StatusOK)
	case locktable.Waiting:
		return s.respondClaimWaiting(c, a, out)
	case locktable.NotClaimable, locktable.Outdated:
		if out.Task == nil || out.Task.Status == 0 {
			return apierr.FromOutcome(&locktable.Outcome{Code: locktable.NoTask})
		}
		c.Buf, _ = s.appendUnclaimed(c.Buf[:0], a, out)
		c.Buf = append(c.Buf, '}')
		return c.JSON(http.StatusOK)
	}
	return apierr.FromOutcome(out)
}

// respondClaimWaiting writes the response to a long poll that ended without a grant. The task may
// have finished by now.
func (s *Frontend) respondClaimWaiting(c *call, a *command.ClaimTask, out *locktable.Outcome) error {
	b, final := s.appendUnclaimed(c.Buf[:0], a, out)
	if !final {
		b = appendString(b, `,"waiting":true,"key":`, a.GetKey())
		b = appendNumber(b, `,"position":`, out.Position)
		b = appendGrace(b, out)
	}
	c.Buf = append(b, '}')
	return c.JSON(http.StatusOK)
}

// appendUnclaimed appends the task as it concerns a claim that was not granted, without the closing
// brace. final is true if the claim has nothing left to wait for.
//
// A claim never gets the result of another revision. The outcome can describe one if the request
// was replayed, or if this node's table lags behind the leader's.
func (s *Frontend) appendUnclaimed(b []byte, a *command.ClaimTask, out *locktable.Outcome) (_ []byte, final bool) {
	task, clock := *out.Task, s.wallClockSince(out.Now, 0)
	// A lower revision can still run if the claim of the higher one is revoked, or never starts.
	mayStillRun := out.Code == locktable.Waiting || (out.Code == locktable.NotClaimable && task.Reserved)
	switch revision := a.GetRevision(); {
	case revision > 0 && revision < task.Revision && !mayStillRun:
		return appendOutdated(b, &task), true
	case revision > 0 && revision != task.Revision && task.Status >= locktable.TaskDone:
		task.Status, task.Text, task.ClaimableAt = locktable.TaskOpen, "", out.Now
	}
	return appendTask(b, &task, &clock, true), task.Status >= locktable.TaskDone
}

// taskNow returns this node's view of the task.
func (s *Frontend) taskNow(name string) *locktable.TaskInfo {
	info := locktable.TaskInfo{Name: name}
	s.backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) {
		if i, ok := t.Task(name); ok {
			info = i
		}
	})
	return &info
}

// completeTask handles POST /v1/tasks/{name}/complete.
func (s *Frontend) completeTask(c *call) error {
	out, err := s.finish(c, completeFields, false)
	if err != nil {
		return err
	}
	if out.Code != locktable.Finished {
		return taskError(out)
	}
	return respond(c, `{"status":"done"}`)
}

// failTask handles POST /v1/tasks/{name}/fail.
func (s *Frontend) failTask(c *call) error {
	out, err := s.finish(c, failFields, true)
	if err != nil {
		return err
	}
	if out.Code != locktable.Finished {
		return taskError(out)
	}
	c.Buf = append(appendFailed(c.Buf[:0], out), '}')
	return c.JSON(http.StatusOK)
}

func (s *Frontend) finish(c *call, fields []field[finishBody], failed bool) (*locktable.Outcome, error) {
	var body finishBody
	if err := httpserver.ReadBody(c, &body, fields); err != nil {
		return nil, err
	}
	if body.key == "" {
		return nil, errKeyMissing
	}
	request, err := sequenceNumber(c, body.session)
	if err != nil {
		return nil, err
	}
	f := &command.FinishTask{Name: c.Params[0], Key: body.key, Failed: failed, Unknown: body.unknown, Text: body.text, Session: body.session, Request: request}
	if err := s.checkTaskName(c, f.GetName()); err != nil {
		return nil, err
	}
	if err := s.checkTaskText(c, fields[1].Name, body.text); err != nil {
		return nil, err
	}
	if err := s.checkField(c, "output", func(*command.Settings) error { return locktable.CheckTaskOutput(body.output) }); err != nil {
		return nil, err
	}
	if body.output != "" && s.level() >= command.VersionTaskControls { // the failure matters more than its output
		f.Output = body.output
	}
	out, err := s.svc.Do(c, command.FromFinishTask(f))
	return &out, err
}

func (s *Frontend) checkTaskText(c *call, name, text string) error {
	return s.checkField(c, name, func(set *command.Settings) error { return locktable.CheckTaskText(set, text) })
}

// renewTask handles POST /v1/tasks/{name}/renew.
func (s *Frontend) renewTask(c *call) error {
	var body renewTaskBody
	if err := httpserver.ReadBody(c, &body, renewTaskFields); err != nil {
		return err
	}
	if body.key == "" {
		return errKeyMissing
	}
	request, err := sequenceNumber(c, body.session)
	if err != nil {
		return err
	}
	r := &command.RenewTask{Name: c.Params[0], Key: body.key, Ttl: int64(body.ttl), Progress: body.progress, Start: body.start, Session: body.session, Request: request}
	if err := s.checkTaskName(c, r.GetName()); err != nil {
		return err
	}
	if err := s.checkTaskText(c, "progress", r.GetProgress()); err != nil {
		return err
	}
	if err := s.checkTTL(c, body.ttl); err != nil {
		return err
	}
	out, err := s.svc.Do(c, command.FromRenewTask(r))
	if err != nil {
		return err
	}
	if out.Code != locktable.Renewed {
		return taskError(&out)
	}
	c.Buf = append(appendLease(appendString(c.Buf[:0], `{"name":`, r.GetName()), &out), '}')
	return c.JSON(http.StatusOK)
}

// forgetTask handles DELETE /v1/tasks/{name}. Without a fencing token, it deletes the current
// record unless the task is running. It looks up that record's fencing token first, so that a
// resent command cannot delete a later record.
func (s *Frontend) forgetTask(c *call) error {
	var token uint64
	err := readQuery(c, params{"token": func(value string) (err error) {
		token, err = parseToken(value)
		return err
	}})
	if err != nil {
		return err
	}
	name := c.Params[0]
	if err := s.checkTaskName(c, name); err != nil {
		return err
	}
	if token == 0 {
		info, _, err := s.readTask(c, name)
		if err != nil {
			return err
		}
		if info.Status == locktable.TaskRunning {
			return apierr.New(apierr.CodeTaskChanged, "The task is running. To delete it and revoke the claim, pass its fencing token.")
		}
		token = info.Token
	}
	out, err := s.svc.Do(c, command.FromForgetTask(&command.ForgetTask{Name: name, Token: token}))
	if err != nil {
		return err
	}
	if out.Code != locktable.Done {
		return taskError(&out)
	}
	return respond(c, `{"forgotten":true}`)
}

// taskError converts the rejection of a task command, and adds the task's state.
func taskError(out *locktable.Outcome) error {
	e := apierr.From(apierr.FromOutcome(out))
	if t := out.Task; t != nil && (out.Code == locktable.NotClaimant || out.Code == locktable.TaskChanged) {
		e.Task = t
		e.Detail += " " + describeTask(t)
	}
	return e
}
