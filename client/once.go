package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Done is the result of a task.
type Done struct {
	// Result is what the function returned that did the task, wherever it ran.
	Result string
	// Mine says that this call has done the task.
	Mine bool
	// LeftOut says that it was too late for the run, so that nobody does it; Result says why. See [StartWithin].
	LeftOut bool
	// Attempt is the attempt that succeeded; Owner is who did it, Token the fencing token of the claim.
	Attempt int
	Owner   string
	Token   uint64
	// Ended is when it was done or left out, by the cluster's calendar; zero if this call did that.
	Ended time.Time
}

// Once does a task once, on however many machines it is called with the same name. It calls do, or waits until another caller has done the
// task, and returns the result in either case. Later callers get the result, too, as long as the record is kept (see [Keep]). With [Every]
// or [Cron], the task is done once in each slot of the schedule.
//
// do runs in the goroutine of the caller. Its context ends with ctx, and when the claim is lost. It returns at most 16 KiB of text; if the
// server refuses the text, the task is done without a result, and the error is [ErrRefused]. If do returns an error or panics, the attempt
// has failed, and Once returns that error without another attempt. A caller that waits gets its turn, after [RetryDelay] and as long as
// there are attempts left ([MaxAttempts]; but see [AtMostOnce]).
//
// Other errors: [ErrHeld] if the time of [Wait] has passed while somebody did the task, or before the next attempt could begin; [ErrFailed]
// if no attempt is left; [ErrUnsettled] (see [AtMostOnce]); [ErrLost] if the claim was lost, so that somebody else may do the task as well;
// and as for [Client.Lock].
func (c *Client) Once(ctx context.Context, name string, do func(ctx context.Context, claim *Claim) (string, error), options ...TaskOption) (*Done, error) {
	claim, done, err := c.begun(ctx, name, newTaskOptions(options))
	if claim != nil {
		done, err = claim.run(ctx, do)
	}
	return done, wrap("task "+quoteNames([]string{name}), err)
}

// Claim asks for a task like [Client.Once], and leaves the work to the caller, who ends the claim with [Claim.Complete] or [Claim.Fail]. If
// the task is done already, Claim returns no claim, but the result.
func (c *Client) Claim(ctx context.Context, name string, options ...TaskOption) (*Claim, *Done, error) {
	o := newTaskOptions(options)
	claim, done, err := c.begun(ctx, name, o)
	return claim, done, wrap("task "+quoteNames([]string{name}), err)
}

// begun returns a claim, unless there is nothing to do.
func (c *Client) begun(ctx context.Context, name string, o *taskOptions) (*Claim, *Done, error) {
	if err := errors.Join(checkName(name), o.check()); err != nil {
		return nil, nil, err
	}
	waits := waiting{clock: c.clock, ttl: o.ttl, wait: o.wait, began: c.clock.now()}
	if waits.ttl == 0 {
		waits.ttl = DefaultTTL
	}
	bound := c.startBound(ctx, name, o, &waits)
	claim, done, err := c.claim(ctx, name, o, &waits)
	if claim == nil || bound == 0 || o.startWithin == 0 && claim.Attempt > 1 { // an attempt after the first is of no new task
		return claim, done, err
	}
	if why := claim.tooLate(ctx, bound); why != "" {
		done, err = claim.leaveOut(ctx, why)
		return nil, done, err
	}
	return claim, nil, nil
}

// firstStart is how late the first run of a cron task may begin.
const firstStart = 15 * time.Minute

// startBound is how late a run may begin; 0: any time. A cron task without a record counts as newer than its last time, unless its records
// are forgotten after a while.
func (c *Client) startBound(ctx context.Context, name string, o *taskOptions, waits *waiting) time.Duration {
	if o.startWithin > 0 || o.cron == "" || o.keep >= 0 {
		return o.startWithin
	}
	var task TaskInfo
	if errors.Is(c.ask(ctx, &request{method: http.MethodGet, path: taskPath(name), waits: waits}, "attempt", &task), ErrNoTask) {
		return firstStart
	}
	return 0
}

// tooLate says why the run is to be left out, or "". It goes by the cluster's calendar. If no server answers, the run is not left out: the
// bound is for runs that were missed, not for slow servers.
func (c *Claim) tooLate(ctx context.Context, bound time.Duration) string {
	task, err := c.client.Task(ctx, c.name)
	if err != nil || c.SlotStart.IsZero() {
		return ""
	}
	late := task.Since.Sub(c.SlotStart)
	if late <= bound {
		return ""
	}
	why := fmt.Sprintf(leftOut+"%s would start %s late, and the limit is %s",
		c.SlotStart.Format("2006-01-02 15:04 MST"), late.Round(time.Second), bound)
	if c.LastError != "" {
		why += "; the attempt before failed: " + c.LastError
	}
	return why
}

// leftOut is how the result of a run begins that was left out. All clients know it.
const leftOut = "not run: the run of "

// leaveOut ends the run for all who ask.
func (c *Claim) leaveOut(ctx context.Context, why string) (*Done, error) {
	defer c.end()
	if err := c.complete(ctx, why); err != nil {
		return nil, err
	}
	return &Done{Result: why, LeftOut: true, Attempt: c.Attempt, Owner: c.body.Owner, Token: c.token}, nil
}

// taskAnswer is the answer to a claim.
type taskAnswer struct {
	granted
	TaskInfo
}

func (a *taskAnswer) UnmarshalJSON(b []byte) error {
	if err := json.Unmarshal(b, &a.granted); err != nil {
		return err
	}
	return json.Unmarshal(b, &a.TaskInfo)
}

// claim asks for the task until it is claimed, or over. It returns the claim, or the result of the task, or an error.
func (c *Client) claim(ctx context.Context, name string, o *taskOptions, waits *waiting) (*Claim, *Done, error) {
	user := ctx
	ctx, end, err := c.begin(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer end()
	body := o.body(c.config.owner)
	abandon := func() {
		if o.key == "" {
			c.abandonTask(user, name, body.Key)
		}
	}
	for left := false; ; left = true {
		a, res := c.askForTask(ctx, name, o, &body, waits)
		switch {
		case res.answer == nil:
			if res.unsure || left && res.err != nil {
				abandon()
			}
			return nil, nil, res.fault()
		case a.Waiting:
			waits.n++
		case a.Status != "claimed":
			if res.unsure {
				abandon()
			}
			done, err := a.outcome()
			return nil, done, err
		default:
			if err := c.sameCluster(ctx, res.answer.from); err != nil {
				abandon()
				return nil, nil, err
			}
			claim, err := c.claimed(ctx, user, name, body, a, res.answer.sent)
			if err != nil {
				abandon()
			}
			return claim, nil, err
		}
	}
}

// abandonTask gives back in the background what a request for a task may have left behind. It reports a claim as failed, since nobody has
// begun to work: so others can do the task even if it is an at-most-once task. If there is no claim, it gives up the place. Like abandon,
// it waits for an answer if the program may end soon.
func (c *Client) abandonTask(user context.Context, name, key string) {
	fail := &request{
		method: http.MethodPost, path: taskPath(name) + "/fail",
		body: toJSON(map[string]string{"key": key, "error": "it was given up before it had begun"}),
	}
	place := &request{method: http.MethodDelete, path: "/v1/holds", header: map[string]string{"Lock-Key": key}}
	answered := make(chan struct{})
	done := sync.OnceFunc(func() { close(answered) })
	begun := c.later(func(ctx context.Context) {
		defer done()
		for range 2 {
			if res := c.do(ctx, fail.toFree(c), isTaskReport); res.err != nil || res.answer != nil {
				return
			}
			res := c.free(ctx, place)
			done()
			if res.err != nil || res.answer != nil || !sleep(ctx, lastWord/2) {
				return
			}
		}
	})
	if begun && user.Err() != nil {
		heard(user, answered)
	}
}

func (c *Client) askForTask(ctx context.Context, name string, o *taskOptions, body *claimBody, waits *waiting) (a taskAnswer, res result) {
	left, slice := waits.next()
	b := *body
	b.Wait, b.Poll = inSeconds(left), inSeconds(slice)
	r := &request{
		method: http.MethodPost, path: taskPath(name), body: toJSON(b), answerIn: answerIn(left, slice), patience: c.config.patience,
		waits: waits,
	}
	res = c.do(ctx, r, func(body []byte) bool {
		a = taskAnswer{}
		if json.Unmarshal(body, &a) != nil {
			return false
		}
		return a.Status == "claimed" && a.Key == b.Key || a.Waiting || isTaskStatus(a.Status)
	})
	o.keepAnswer(res.answer)
	return a, res
}

// isTaskStatus reports whether status is one of the states of a task.
func isTaskStatus(status string) bool {
	return slices.Contains([]string{TaskOpen, TaskRunning, TaskDone, TaskFailed, TaskUnknown}, status)
}

// isTaskReport reports whether a response confirms the completion or failure of a task.
func isTaskReport(body []byte) bool {
	var r struct{ Status string }
	return json.Unmarshal(body, &r) == nil && isTaskStatus(r.Status)
}

// outcome is what Once returns of a task that was not claimed.
func (a *taskAnswer) outcome() (*Done, error) {
	switch a.Status {
	case TaskDone:
		return &Done{
			Result: a.Result, LeftOut: strings.HasPrefix(a.Result, leftOut),
			Attempt: a.TaskInfo.Attempt, Owner: a.Owner, Token: a.TaskInfo.Token, Ended: a.Ended,
		}, nil
	case TaskFailed:
		return nil, both(ErrFailed, errors.New(a.Error))
	case TaskUnknown:
		return nil, both(ErrUnsettled, fmt.Errorf("its claimant %q was lost", a.Owner))
	case TaskOpen:
		return nil, both(ErrHeld, fmt.Errorf("the next attempt can begin in %v", a.ClaimableIn))
	}
	return nil, both(ErrHeld, fmt.Errorf("the task is %s, attempt %d by %q", a.Status, a.TaskInfo.Attempt, a.Owner))
}

func (c *Client) claimed(ctx, user context.Context, name string, body claimBody, a taskAnswer, sent instant) (*Claim, error) {
	claim := &Claim{
		client: c, name: name, body: body, token: a.granted.Token, Attempt: a.TaskInfo.Attempt, LastError: a.Error,
		SlotStart: a.Slot.Start, SlotEnd: a.Slot.End,
	}
	claim.keeper = c.newKeeper(user, claim)
	claim.keeper.renew = claim.renew
	claim.keeper.acknowledge(sent, &a.granted)
	if err := claim.keeper.begin(ctx); err != nil {
		return nil, err
	}
	return claim, nil
}

// run does the task, and reports what came of it.
func (c *Claim) run(ctx context.Context, do func(context.Context, *Claim) (string, error)) (*Done, error) {
	defer c.end()
	work, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	life := c.keeper.context()
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	defer stop()
	returned := false
	defer func() {
		if !returned { // it panics, or ends the goroutine; that goes on afterwards
			_ = c.failed(ctx, errDidNotReturn)
		}
	}()
	text, err := do(work, c)
	returned = true
	if err != nil {
		if failed := c.failed(ctx, err); failed != nil {
			return nil, errors.Join(err, wrap("report the failure", failed))
		}
		return nil, err
	}
	err = c.complete(ctx, text)
	if errors.Is(err, ErrRefused) && text != "" {
		// The task is done, and must not be done again because of a text.
		err = fmt.Errorf("it is done, but its result cannot be kept: %w", errors.Join(err, c.complete(ctx, "")))
	}
	if err != nil {
		return nil, err
	}
	return &Done{Result: text, Mine: true, Attempt: c.Attempt, Owner: c.body.Owner, Token: c.token}, nil
}
