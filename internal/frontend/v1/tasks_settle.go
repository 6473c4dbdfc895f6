package v1

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// settleTask handles POST /v1/tasks/{name}/settle.
func (s *Frontend) settleTask(c *call) error {
	var body settleBody
	if err := httpserver.ReadBody(c, &body, settleFields); err != nil {
		return err
	}
	if err := body.check(); err != nil {
		return err
	}
	st := &command.SettleTask{Name: c.Params[0], Token: body.token, Verdict: body.verdict, Text: body.result + body.error}
	if err := s.checkTaskName(c, st.GetName()); err != nil {
		return err
	}
	name := "result"
	if body.error != "" {
		name = "error"
	}
	if err := s.checkTaskText(c, name, st.GetText()); err != nil {
		return err
	}
	if s.level() >= command.VersionTaskGate {
		st.Owner = cmp.Or(body.owner, "an operator")
	}
	if err := s.checkField(c, "owner", func(set *command.Settings) error { return locktable.CheckSettleTask(set, st) }); err != nil {
		return err
	}
	out, err := s.settle(c, st, body.due)
	if err != nil {
		return err
	}
	if out.Code != locktable.Done {
		return taskError(&out)
	}
	b := appendString(c.Buf[:0], `{"status":`, settled[body.verdict])
	if out.Task != nil && out.Task.SlotEnd != 0 {
		b = appendTime(b, `,"scheduled":`, time.Unix(0, out.Task.SlotStart))
	}
	c.Buf = append(b, '}')
	return c.JSON(http.StatusOK)
}

// settle submits a verdict. Without a fencing token, nameRun decides which run it concerns.
func (s *Frontend) settle(c *call, st *command.SettleTask, due bool) (out locktable.Outcome, err error) {
	if st.GetToken() != 0 {
		return s.svc.Do(c, command.FromSettleTask(st))
	}
	if err := s.svc.Require(c.Caller(), acl.Task, st.GetName()); err != nil {
		return out, err
	}
	for range claimTries {
		made := proto.CloneOf(st) // the node may still be reading the previous message
		if err := s.nameRun(c, made, due); err != nil {
			return out, err
		}
		if out, err = s.svc.Do(c, command.FromSettleTask(made)); err != nil || out.Code != locktable.SlotPassed {
			break
		}
	}
	return out, err
}

// nameRun adds the period of a scheduled run to a verdict. That is the current period of the schedule
// with which the task was last claimed. But unless due is set, the verdict "done" goes to a missed run
// rather than cancel one that can still start.
func (s *Frontend) nameRun(c *call, st *command.SettleTask, due bool) error {
	r, clock, err := s.readTask(c, st.GetName())
	if err != nil {
		return err
	}
	if len(r.Schedules) == 0 {
		return errMissing("token", fmt.Sprintf("it is the fencing token of the attempt, and the newest attempt has %d", r.Token))
	}
	plan, err := (&claimBody{every: r.Schedules[0].Every, cron: r.Schedules[0].Cron, zone: r.Schedules[0].Zone}).schedule()
	if err != nil {
		return err
	}
	start, end, err := plan.Slot(clock.at(clock.now))
	if err != nil {
		return apierr.New(apierr.CodeInvalidRequest, apierr.Sentence(err.Error()))
	}
	st.SlotStart, st.SlotEnd = start.UnixNano(), end.UnixNano()
	if st.GetVerdict() != command.TaskVerdict_VERDICT_DONE || due {
		return nil
	}
	// The operator probably means the manual run, and would cancel or settle a scheduled one instead.
	if r.IsManual() && (r.Status == task.Failed || r.Status == task.Unknown) {
		return apierr.New(apierr.CodeTaskChanged, fmt.Sprintf(
			`The last attempt was a manual run that has not succeeded. To settle it, pass its fencing token %d. To settle the latest scheduled run, set "due".`, r.Token))
	}
	if missed, found := missedBefore(&r, clock.taskClock(), st.GetSlotStart()); found {
		st.SlotStart, st.SlotEnd, st.Earlier = missed.SlotStart, missed.SlotEnd, true
	}
	return nil
}

// missedBefore returns the run that an operator means while the run of the time present can still
// start: the latest one without an attempt for which the task is overdue, which covers those before it.
// If there is none, and the previous run has been settled without an attempt, it is that one, so that
// sending the verdict twice cancels nothing.
func missedBefore(r *task.Report, schedules *diagnostics.TaskClock, present int64) (run task.Run, found bool) {
	runs := slices.DeleteFunc(schedules.Runs(r), func(run task.Run) bool { return run.IsManual() })
	isOver := func(run task.Run) bool {
		return run.SlotStart == present && run.Outcome != task.RunOpen && run.Outcome != task.RunRunning
	}
	if slices.ContainsFunc(runs, isOver) {
		return run, false
	}
	earlier := slices.DeleteFunc(runs, func(run task.Run) bool { return run.SlotStart >= present })
	o, overdue := schedules.Overdue(r)
	if !overdue {
		if len(earlier) == 0 {
			return run, false
		}
		return earlier[0], earlier[0].Outcome == task.RunSucceeded && earlier[0].Attempts == 0
	}
	first := task.Run{SlotStart: o.Scheduled.UnixNano(), SlotEnd: o.End.UnixNano()}
	i := slices.IndexFunc(earlier, func(run task.Run) bool { return run.Attempts == 0 && run.SlotStart > first.SlotStart })
	if isHeldBack := r.Status == task.Running && r.SlotStart < present; i >= 0 && !isHeldBack {
		return earlier[i], true
	}
	return first, first.SlotStart < present
}

var settled = map[command.TaskVerdict]string{
	command.TaskVerdict_VERDICT_DONE: "done", command.TaskVerdict_VERDICT_FAILED: "failed", command.TaskVerdict_VERDICT_RETRY: "open",
}

// settleBody is the body of POST /v1/tasks/{name}/settle.
type settleBody struct {
	verdict              command.TaskVerdict
	token                uint64
	result, error, owner string
	due                  bool
}

var errVerdict = errors.New(`must be "done", "failed" or "retry"`)

var settleFields = []field[settleBody]{
	bind("verdict", readVerdict, func(b *settleBody) *command.TaskVerdict { return &b.verdict }),
	bind("token", readToken, func(b *settleBody) *uint64 { return &b.token }),
	bind("due", readBool, func(b *settleBody) *bool { return &b.due }),
	bind("result", readString, func(b *settleBody) *string { return &b.result }),
	bind("error", readString, func(b *settleBody) *string { return &b.error }),
	bind("owner", readString, func(b *settleBody) *string { return &b.owner }),
}

func readVerdict(v jsontext.Value) (command.TaskVerdict, error) {
	s, err := readString(v)
	if err != nil {
		return 0, errVerdict
	}
	switch s {
	case "done":
		return command.TaskVerdict_VERDICT_DONE, nil
	case "failed":
		return command.TaskVerdict_VERDICT_FAILED, nil
	case "retry":
		return command.TaskVerdict_VERDICT_RETRY, nil
	}
	return 0, errVerdict
}

// check rejects missing and contradictory fields.
func (b *settleBody) check() error {
	switch {
	case b.verdict == command.TaskVerdict_VERDICT_UNSPECIFIED:
		return errMissing("verdict", `it is "done", "failed" or "retry"`)
	case b.due && b.token != 0:
		return errExclusive("due", "token")
	case b.result != "" && b.verdict != command.TaskVerdict_VERDICT_DONE:
		return apierr.InvalidField("result", `The field "result" is allowed only with the verdict "done".`)
	case b.error != "" && b.verdict == command.TaskVerdict_VERDICT_DONE:
		return apierr.InvalidField("error", `The field "error" is not allowed with the verdict "done".`)
	}
	return nil
}
