package locktable

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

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

// CheckClaimTask validates a ClaimTask.
func CheckClaimTask(s *command.Settings, a *command.ClaimTask) error {
	if err := CheckTaskName(s, a.GetName()); err != nil {
		return err
	}
	if _, ok := ParseKey(a.GetKey()); !ok {
		return errKey
	}
	lease := &command.Acquire{Key: a.GetKey(), Session: a.GetSession(), Ttl: a.GetTtl(), Request: a.GetRequest()}
	if err := checkLease(s, lease); err != nil {
		return err
	}
	if a.GetWait() > 0 && a.GetWait() > s.GetMaxWait() {
		return errors.New("the wait must be at most " + seconds(time.Duration(s.GetMaxWait())) + " seconds")
	}
	for _, d := range []struct {
		what  string
		value int64
	}{
		{"the retention (keep)", max(a.GetKeep(), 0)},
		{"the retry delay", a.GetRetryDelay()},
		{"the minimum interval between runs", a.GetAtLeast()},
	} {
		if err := checkDuration(d.what, time.Duration(d.value), 0, int64(maxDuration)); err != nil {
			return err
		}
	}
	if start, end := a.GetSlotStart(), a.GetSlotEnd(); (start != 0 || end != 0) && (start < 0 || start >= end) {
		return errors.New("the scheduled run must start at 0 or later and end after its start")
	}
	return cmp.Or(checkRevision(a), checkOwner(s, a.GetOwner(), a.GetMetadata()))
}

// claimantOf returns the claim on x if key holds it, and otherwise nil.
func (t *Table) claimantOf(x *task, key string) *grant.Claim {
	k, ok := ParseKey(key)
	if x == nil || !ok {
		return nil
	}
	if c := x.lock.Holders().First(); c != nil && c.Key() == k {
		return c
	}
	return nil
}

// byClaimant runs do with the task and the claim of key, either of which may be nil. If a session
// is given, the request is deduplicated.
func (t *Table) byClaimant(name, key, session string, q request, do func(x *task, c *grant.Claim) Outcome) Outcome {
	run := func() Outcome {
		x := t.taskNamed(name)
		c := t.claimantOf(x, key)
		if c != nil && session != "" && sharedID(c) != session {
			return Outcome{Code: NotClaimant}
		}
		return do(x, c)
	}
	if session == "" {
		return t.withTask(run(), name)
	}
	s := t.grants.Session(session)
	if s == nil {
		return t.noSession(session)
	}
	return t.withTask(t.numbered(s, q, run), name)
}

func (t *Table) finishTask(f *command.FinishTask) Outcome {
	err := CheckTaskText(t.settings, f.GetText())
	if f.GetRequest() != 0 && f.GetSession() == "" {
		err = errRequest
	}
	if err != nil {
		return invalid(err)
	}
	q := request{number: f.GetRequest(), op: opFinishTask, key: f.GetKey()}
	return t.byClaimant(f.GetName(), f.GetKey(), f.GetSession(), q, func(x *task, c *grant.Claim) Outcome {
		if c == nil {
			return retriedFinish(x, f)
		}
		return t.finishAttempt(x, c, f)
	})
}

// retriedFinish handles a FinishTask whose key holds no claim. It succeeds if it is a retry.
func retriedFinish(x *task, f *command.FinishTask) Outcome {
	if key, ok := ParseKey(f.GetKey()); ok && x != nil && x.finisher == key && x.finisherFailed == f.GetFailed() {
		return Outcome{Code: Finished}
	}
	return Outcome{Code: NotClaimant}
}

func (t *Table) finishAttempt(x *task, c *grant.Claim, f *command.FinishTask) Outcome {
	if o := t.checkReplacement(x.text, f.GetText()); o != nil {
		return *o
	}
	t.beforeChange(x.lock)
	t.rewrite(x, func() { x.text = strings.Clone(f.GetText()) })
	x.finisher, x.finisherFailed = c.Key(), f.GetFailed()
	end := grant.Finished
	if f.GetFailed() {
		end = grant.Failed
	}
	t.grants.RemoveManual(c, end, true)
	o := Outcome{Code: Finished, Task: t.taskInfo(x)}
	t.serveTask(x.lock)
	return o
}

// checkReplacement checks that there is space to replace old with text. A string that is not longer
// always fits.
func (t *Table) checkReplacement(old, text string) *Outcome {
	if len(text) <= len(old) {
		return nil
	}
	return t.checkTextSpace(len(text) - len(old))
}

func (t *Table) renewTask(r *command.RenewTask) Outcome {
	if err := checkRenewal(t.settings, r.GetTtl(), r.GetSession(), r.GetRequest()); err != nil {
		return invalid(err)
	}
	if err := CheckTaskText(t.settings, r.GetProgress()); err != nil {
		return invalid(err)
	}
	q := request{number: r.GetRequest(), op: opRenewTask, key: r.GetKey()}
	return t.byClaimant(r.GetName(), r.GetKey(), r.GetSession(), q, func(x *task, c *grant.Claim) Outcome {
		if c == nil {
			return Outcome{Code: NotClaimant}
		}
		if o := t.checkReplacement(x.progress, r.GetProgress()); o != nil {
			return *o
		}
		o := t.renewHold(c, time.Duration(r.GetTtl()))
		if r.Progress != nil && r.GetProgress() != x.progress {
			t.beforeChange(x.lock)
			t.rewrite(x, func() { x.progress = strings.Clone(r.GetProgress()) })
			t.emitClaim(c, EventTaskProgress)
		}
		o.Task = t.taskInfo(x)
		return o
	})
}

func (t *Table) forgetTaskCommand(f *command.ForgetTask) Outcome {
	if err := CheckTaskName(t.settings, f.GetName()); err != nil {
		return invalid(err)
	}
	x := t.taskNamed(f.GetName())
	switch {
	case x == nil:
		return Outcome{Code: NoTask}
	case f.GetToken() != 0 && f.GetToken() != x.token:
		return t.staleToken(x, f.GetToken())
	case f.GetToken() == 0 && x.status == TaskRunning:
		return t.withTask(*t.reject(TaskChanged, "", "task %q is running; to delete it anyway, pass its fencing token %d", x.name(), x.token), x.name())
	}
	t.forgetTask(x)
	t.serveTask(x.lock)
	return Outcome{Code: Done}
}

func (t *Table) settleTask(s *command.SettleTask) Outcome {
	err := CheckTaskName(t.settings, s.GetName())
	if err == nil {
		err = CheckTaskText(t.settings, s.GetText())
	}
	to, known := map[command.TaskVerdict]TaskStatus{
		command.TaskVerdict_VERDICT_DONE: TaskDone, command.TaskVerdict_VERDICT_FAILED: TaskFailed, command.TaskVerdict_VERDICT_RETRY: TaskOpen,
	}[s.GetVerdict()]
	if err == nil && !known {
		err = errors.New("the verdict must be done, failed or retry")
	}
	if err != nil {
		return invalid(err)
	}
	x := t.taskNamed(s.GetName())
	switch {
	case x == nil:
		return Outcome{Code: NoTask}
	case x.token == s.GetToken() && x.status == to && x.text == s.GetText() && (to != TaskOpen || x.attempts == 0):
		return Outcome{Code: Done, Task: t.taskInfo(x)} // a retry
	case x.token != s.GetToken():
		return t.staleToken(x, s.GetToken())
	case x.status != TaskUnknown && x.status != TaskFailed:
		return t.withTask(*t.reject(TaskChanged, "", "task %q cannot be settled, because its status is neither failed nor unknown", x.name()), x.name())
	}
	if o := t.checkReplacement(x.text, s.GetText()); o != nil {
		return *o
	}
	return t.settleAs(x, to, s.GetText())
}

func (t *Table) settleAs(x *task, to TaskStatus, text string) Outcome {
	t.beforeChange(x.lock)
	t.disarmTask(x)
	t.rewrite(x, func() { x.text = strings.Clone(text) })
	if to == TaskOpen {
		x.attempts = 0
		t.setOpen(x, 0)
	} else {
		t.setOver(x, to)
	}
	e := Event{Kind: EventTaskSettled, Lock: x.name(), Token: x.token, Owner: x.owner, Metadata: x.metadata, Task: t.taskInfo(x)}
	t.emit(e)
	if x.over() {
		t.serveTask(x.lock)
	}
	return Outcome{Code: Done, Task: e.Task}
}

// staleToken rejects a command that names another fencing token than the newest one of x.
func (t *Table) staleToken(x *task, token uint64) Outcome {
	return t.withTask(*t.reject(TaskChanged, "", "the newest attempt of task %q has fencing token %d, not %d", x.name(), x.token, token), x.name())
}
