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
		out, err = s.svc.Do(c, command.FromSettleTask(made))
		if err != nil || out.Code != locktable.SlotPassed { // otherwise the next period has begun meanwhile
			break
		}
	}
	return out, err
}

// nameRun adds the period of a scheduled run to a verdict. That is the current period of the schedule
// with which the task was last claimed. The exception is the verdict "done" without due, which would
// cancel a run that can still start: it goes to an earlier run if missedBefore finds one.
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

// missedBefore returns the earlier run that the verdict "done" settles in place of the current run,
// which is the one scheduled at the time current. There are three cases:
//
//   - The current run is over, so the verdict cannot cancel it. found is false.
//   - The task is overdue. The operator means a run for which it is overdue; see overdueRun.
//   - The task is not overdue. If the previous run was settled by hand, the verdict is taken for a
//     retry and goes to that run again, so that it does not cancel the current one. Otherwise found
//     is false.
func missedBefore(r *task.Report, clock *diagnostics.TaskClock, current int64) (run task.Run, found bool) {
	scheduled := slices.DeleteFunc(clock.Runs(r), func(run task.Run) bool { return run.IsManual() })
	currentIsOver := slices.ContainsFunc(scheduled, func(run task.Run) bool {
		return run.SlotStart == current && run.Outcome != task.RunOpen && run.Outcome != task.RunRunning
	})
	if currentIsOver {
		return task.Run{}, false
	}
	earlier := slices.DeleteFunc(scheduled, func(run task.Run) bool { return run.SlotStart >= current })
	if since, isOverdue := clock.Overdue(r); isOverdue {
		return overdueRun(r, since, earlier, current)
	}
	return previousIfSettledByHand(earlier)
}

// overdueRun returns the run to settle for an overdue task. earlier has the runs before the current
// one, newest first.
//
// That is the latest overdue run without an attempt, because its success covers those before it. It
// is the first overdue run instead if there is no such run, or if the attempt of an earlier run is
// still running and has held the others back. found is false if the task is overdue only for the
// current run.
func overdueRun(r *task.Report, since diagnostics.Overdue, earlier []task.Run, current int64) (run task.Run, found bool) {
	first := task.Run{SlotStart: since.Scheduled.UnixNano(), SlotEnd: since.End.UnixNano()}
	latest := slices.IndexFunc(earlier, func(run task.Run) bool { return run.Attempts == 0 && run.SlotStart > first.SlotStart })
	earlierIsRunning := r.Status == task.Running && r.SlotStart < current
	if latest >= 0 && !earlierIsRunning {
		return earlier[latest], true
	}
	return first, first.SlotStart < current
}

// previousIfSettledByHand returns the first of the runs, if it has succeeded without an attempt.
func previousIfSettledByHand(earlier []task.Run) (run task.Run, found bool) {
	if len(earlier) == 0 {
		return task.Run{}, false
	}
	previous := earlier[0]
	return previous, previous.Outcome == task.RunSucceeded && previous.Attempts == 0
}

// settled has the status that the response reports for each verdict.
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
