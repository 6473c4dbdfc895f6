package v1

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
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
	out, err := s.settle(c, st)
	if err != nil {
		return err
	}
	if out.Code != locktable.Done {
		return taskError(&out)
	}
	return respond(c, `{"status":"`+settled[body.verdict]+`"}`)
}

// settle submits a verdict. Without a fencing token, it concerns the scheduled run that is due now.
func (s *Frontend) settle(c *call, st *command.SettleTask) (out locktable.Outcome, err error) {
	if st.GetToken() != 0 {
		return s.svc.Do(c, command.FromSettleTask(st))
	}
	if err := s.svc.Require(c.Caller(), acl.Task, st.GetName()); err != nil {
		return out, err
	}
	for range claimTries {
		made := proto.CloneOf(st) // the node may still be reading the previous message
		if made.SlotStart, made.SlotEnd, err = s.presentPeriod(c, st.GetName()); err != nil {
			return out, err
		}
		if out, err = s.svc.Do(c, command.FromSettleTask(made)); err != nil || out.Code != locktable.SlotPassed {
			break
		}
	}
	return out, err
}

// presentPeriod returns the current period of the schedule with which a task was last claimed.
func (s *Frontend) presentPeriod(c *call, name string) (start, end int64, err error) {
	r, clock, err := s.readTask(c, name)
	if err != nil {
		return 0, 0, err
	}
	if len(r.Schedules) == 0 {
		return 0, 0, errMissing("token", fmt.Sprintf("it is the fencing token of the attempt, and the newest attempt has %d", r.Token))
	}
	plan, err := (&claimBody{every: r.Schedules[0].Every, cron: r.Schedules[0].Cron, zone: r.Schedules[0].Zone}).schedule()
	if err != nil {
		return 0, 0, err
	}
	from, to, err := plan.Slot(clock.at(clock.now))
	if err != nil {
		return 0, 0, apierr.New(apierr.CodeInvalidRequest, apierr.Sentence(err.Error()))
	}
	return from.UnixNano(), to.UnixNano(), nil
}

var settled = map[command.TaskVerdict]string{
	command.TaskVerdict_VERDICT_DONE: "done", command.TaskVerdict_VERDICT_FAILED: "failed", command.TaskVerdict_VERDICT_RETRY: "open",
}

// settleBody is the body of POST /v1/tasks/{name}/settle.
type settleBody struct {
	verdict              command.TaskVerdict
	token                uint64
	result, error, owner string
}

var errVerdict = errors.New(`must be "done", "failed" or "retry"`)

var settleFields = []field[settleBody]{
	bind("verdict", readVerdict, func(b *settleBody) *command.TaskVerdict { return &b.verdict }),
	bind("token", readToken, func(b *settleBody) *uint64 { return &b.token }),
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
	case b.result != "" && b.verdict != command.TaskVerdict_VERDICT_DONE:
		return apierr.InvalidField("result", `The field "result" is allowed only with the verdict "done".`)
	case b.error != "" && b.verdict == command.TaskVerdict_VERDICT_DONE:
		return apierr.InvalidField("error", `The field "error" is not allowed with the verdict "done".`)
	}
	return nil
}
