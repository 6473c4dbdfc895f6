package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"time"
)

// result is how a request ended.
type result struct {
	answer  *answer  // success, or
	problem *Problem // the server's decision, or
	err     error    // why the client gave up; problem is then the last refusal, if there was one

	ended bool // err is the end of the context

	// unsure: an attempt other than the answered one may have taken effect, or may still do so.
	unsure bool
}

// call is a request under way. It asks one endpoint after the other. If an endpoint does not answer in time, the call asks the next one,
// and leaves the first attempt open. The first answer counts, since all attempts are the same request.
type call struct {
	client  *Client
	request *request
	accept  func(body []byte) bool // refuses answers that cannot be read, which then count as none; may be nil
	ctx     context.Context        //nolint:containedctx // of all its attempts in the background
	arrive  chan arrival
	open    []*attempt // under way, oldest first
	cut     []*attempt // cancelled
	first   attempt    // of tryHere
	slow    *line      // the connection of the first attempt, if that is still open
	unsure  bool       // an attempt that has ended may have taken effect
	refusal *Problem   // the last one
	over    instant    // when the call gives up
	// failed says why an endpoint did not answer, or could not do it; nil as long as all goes well.
	failed map[*endpoint]error
}

// do asks the cluster for r until a server has decided, the patience is used up, or ctx ends. It returns at once when ctx ends.
// An answer for which accept returns an error counts as none; accept may be nil.
func (c *Client) do(ctx context.Context, r *request, accept func(body []byte) bool) result {
	if ctx.Err() != nil {
		return result{err: endOf(ctx), ended: true}
	}
	k := c.newCall(r, accept)
	if done, res := k.tryHere(ctx, never); done {
		return res
	}
	return k.run(ctx)
}

func (c *Client) newCall(r *request, accept func(body []byte) bool) *call {
	k := &call{client: c, request: r, accept: accept}
	k.over = k.end()
	return k
}

// tryHere makes the first attempt in this goroutine, if a connection is open. Most requests need no more. If there is no answer at the time
// by, or when it is time to ask another endpoint, run continues with the attempt.
func (k *call) tryHere(ctx context.Context, by instant) (done bool, res result) {
	bearer := k.client.config.bearer()
	to, pause := k.next()
	if to == nil || pause > 0 || len(k.request.body) > maxHere || !to.lines.canSend(k.request, bearer) {
		return false, result{}
	}
	l := to.lines.open()
	if l == nil {
		return false, result{}
	}
	a := &k.first
	a.to, a.sent = to, k.client.clock.now()
	a.out.Store(true)
	by = min(by, k.over, a.sent.add(k.request.answerIn+k.tryTimeout()))
	limit := time.Now().Add(by.sub(a.sent))
	stop := l.until(ctx)
	err := l.send(k.request, bearer)
	if err == nil {
		err = l.await(limit)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && stop() {
		k.open, k.slow = append(k.open, a), l
		return false, result{}
	}
	got := a.hear(l, k.request, limit, err, stop)
	if got.err != nil && ctx.Err() != nil {
		k.unsure = true
		return true, k.ended(ctx)
	}
	return k.receive(got)
}

// run makes attempts until one of them decides.
func (k *call) run(ctx context.Context) result {
	whole, cancel := context.WithCancel(ctx)
	defer cancel() // ends the attempts that are still open
	k.ctx, k.arrive = whole, make(chan arrival)
	if l := k.slow; l != nil {
		a := k.open[0]
		k.background(a, func(ctx context.Context) arrival { return a.hear(l, k.request, time.Time{}, nil, l.until(ctx)) })
		k.stall()
	}
	launch := time.NewTimer(0)
	defer launch.Stop()
	enough := time.NewTimer(k.over.sub(k.client.clock.now()))
	defer enough.Stop()
	to := k.plan(launch)
	for to != nil || len(k.open) > 0 {
		select {
		case <-ctx.Done():
			return k.ended(ctx)
		case <-enough.C:
			for _, a := range k.open {
				k.client.dropIdle(a.to)
				k.fail(a.to, explain(a.to.base, errNoAnswer))
			}
			return k.giveUp()
		case <-launch.C:
			if to != nil {
				k.launch(to)
				to = nil
				launch.Reset(k.request.answerIn + k.tryTimeout())
				continue
			}
			k.stall() // the newest attempt took too long
		case got := <-k.arrive:
			k.drop(got.of)
			if done, res := k.receive(got); done {
				return res
			}
			// While a newer attempt is under way, what became of an older one is no reason to hurry.
			if to != nil || k.newestOpen() {
				continue
			}
		}
		to = k.plan(launch)
	}
	return k.giveUp()
}

// plan returns the endpoint to ask when launch fires; nil: no other endpoint is to be asked.
func (k *call) plan(launch *time.Timer) *endpoint {
	to, pause := k.next()
	if to == nil {
		launch.Stop()
	} else {
		launch.Reset(pause)
	}
	return to
}

// receive reports whether got ends the call.
func (k *call) receive(got arrival) (bool, result) {
	if a := got.answer; a != nil && k.accept != nil && !k.accept(a.body) {
		got.answer, got.err = nil, foreignSuccess(a.from.base, a.status, a.body)
	}
	return k.judge(got)
}

// ended is the result when ctx has ended.
func (k *call) ended(ctx context.Context) result {
	res := k.giveUp()
	res.err, res.ended = both(endOf(ctx), k.trouble()), true
	return res
}

// end returns when the call gives up: when the patience is used up, or at the end of a bounded wait. Even a caller that does not wait gives
// a server the time for an answer.
func (k *call) end() instant {
	r, now, end := k.request, k.client.clock.now(), never
	if r.patience >= 0 {
		end = now.add(r.patience + r.answerIn)
	}
	if over, bounded := r.waits.over(); bounded {
		end = min(end, max(max(over, now).add(lastAnswer), r.waits.began.add(k.client.config.try)))
	}
	return end
}

// tryTimeout is how long an attempt may take beyond answerIn.
func (k *call) tryTimeout() time.Duration {
	d := k.client.config.try
	if k.request.until != 0 {
		d = min(d, max(k.left()/4, minTry))
	}
	// Endpoints that were not asked yet must get their turn.
	left := k.over.sub(k.client.clock.now()) - k.request.answerIn
	return min(d, max(left/time.Duration(1+k.client.pool.count(k.isFresh)), minTry))
}

// maxCut is how many cancelled attempts are watched. Older ones may have taken effect.
const maxCut = 16

const (
	minTry   = 20 * time.Millisecond
	minPause = 10 * time.Millisecond
)

// left is the time until an answer is useless.
func (k *call) left() time.Duration { return k.request.until.sub(k.client.clock.now()) }

// next chooses the endpoint to ask, and how long to wait before; nil if asking makes no sense.
func (k *call) next() (*endpoint, time.Duration) {
	if k.isHopeless() || k.isSpent() {
		return nil, 0
	}
	to, pause := k.client.pool.pick(k.stands)
	if k.request.once && !k.isFresh(to) {
		return nil, 0
	}
	if k.request.until != 0 {
		pause = min(pause, max(k.left()/8, minPause))
	}
	if pause > 0 && k.client.clock.now().add(pause) >= k.askAgainUntil() {
		return nil, 0
	}
	return to, pause
}

func (k *call) stands(e *endpoint) standing {
	_, bounded := k.request.waits.over()
	switch {
	case slices.ContainsFunc(k.open, func(a *attempt) bool { return a.to == e }):
		return busy
	case (bounded || k.request.once) && k.isFresh(e):
		return fresh
	}
	return usual
}

// isFresh reports whether e was not asked yet.
func (k *call) isFresh(e *endpoint) bool {
	return k.failed[e] == nil && !slices.ContainsFunc(k.open, func(a *attempt) bool { return a.to == e })
}

// askAgainUntil returns until when an endpoint that has failed may be asked again: until the end of the wait. If a server is there, but
// cannot do it now, as in an election, it gets at least the time for an answer.
func (k *call) askAgainUntil() instant {
	over, bounded := k.request.waits.over()
	if !bounded {
		return never
	}
	for _, err := range k.failed {
		var e *noAnswerError
		if !errors.As(err, &e) || !e.unsent {
			over = max(over, k.request.waits.began.add(k.client.config.try))
		}
	}
	return over
}

// isHopeless reports whether all addresses are wrong, so that it is useless to try again. Renewals and releases are tried again in any
// case, and so is an address that has worked before.
func (k *call) isHopeless() bool {
	return k.failed != nil && k.request.until == 0 && k.client.pool.all(func(e *endpoint) bool {
		var why *noAnswerError
		return !e.answered && errors.As(k.failed[e], &why) && why.hopeless
	})
}

// isSpent reports whether a request that must not take effect twice may have done so once.
func (k *call) isSpent() bool {
	return k.request.once && k.request.method != http.MethodGet && (k.unsure || len(k.open) > 0)
}

// launch sends the request once more.
func (k *call) launch(to *endpoint) {
	if most := max(2, k.client.pool.size()); len(k.open) >= most {
		oldest := k.open[0]
		oldest.cancel()
		k.drop(oldest)
		k.cut = append(k.cut, oldest) // its request may still leave
		if len(k.cut) > maxCut {
			k.cut, k.unsure = k.cut[1:], true
		}
	}
	a := &attempt{to: to, sent: k.client.clock.now()}
	a.out.Store(!k.client.traced)
	k.open = append(k.open, a)
	k.background(a, func(ctx context.Context) arrival { return k.client.try(ctx, k.request, a) })
}

// background runs an attempt in a goroutine of its own.
func (k *call) background(a *attempt, try func(ctx context.Context) arrival) {
	ctx, cancel := context.WithCancel(k.ctx)
	a.cancel, a.ended = cancel, make(chan struct{})
	k.client.running.goes(func() {
		defer close(a.ended)
		defer cancel()
		got := try(ctx)
		if got.err != nil && ctx.Err() != nil {
			return // cancelled: nobody wants the result
		}
		select {
		case k.arrive <- got:
		case <-ctx.Done():
		}
	})
}

// stall gives up on the newest attempt, but leaves it open.
func (k *call) stall() {
	newest := k.open[len(k.open)-1]
	newest.stalled = true
	k.client.pool.stalled(newest.to)
	k.client.dropIdle(newest.to)
	k.client.log.Debug("an endpoint does not answer; another one is asked", "endpoint", newest.to.base)
	k.fail(newest.to, explain(newest.to.base, errNoAnswer))
}

// fail records why e is useless now.
func (k *call) fail(e *endpoint, why error) {
	if k.failed == nil {
		k.failed = map[*endpoint]error{}
	}
	k.failed[e] = why
}

// trouble is what is wrong with the endpoints that were asked; nil if nothing is.
func (k *call) trouble() error {
	var all troubles
	k.client.pool.all(func(e *endpoint) bool {
		if why := k.failed[e]; why != nil {
			all = append(all, why)
		}
		return true
	})
	if len(all) == 0 {
		return nil
	}
	return all
}

func (k *call) newestOpen() bool { return len(k.open) > 0 && !k.open[len(k.open)-1].stalled }

func (k *call) drop(a *attempt) {
	k.open = slices.DeleteFunc(k.open, func(b *attempt) bool { return a == b })
}

// judge reports whether got ends the call, and tells the pool how the endpoint has answered.
func (k *call) judge(got arrival) (bool, result) {
	a, pool := got.of, k.client.pool
	switch {
	case got.answer != nil:
		if !a.stalled {
			pool.ok(a.to)
		}
		return true, result{answer: got.answer, unsure: k.isUnsure()}
	case got.err != nil:
		k.client.dropIdle(a.to)
		k.fail(a.to, k.client.config.explainWithheld(got.err))
		k.unsure = k.unsure || a.mayHaveArrived(got.err)
		pool.failed(a.to, 0)
		k.client.log.Debug("an endpoint failed", "error", got.err)
		return false, result{}
	}
	k.refusal = got.problem
	k.fail(a.to, k.client.config.explainWithheld(got.problem))
	switch got.problem.fate() {
	case decided:
		pool.ok(a.to)
		return true, result{problem: got.problem, unsure: k.isUnsure()}
	case notKnown:
		k.unsure = true
	}
	pool.failed(a.to, got.problem.RetryAfter)
	k.client.log.Debug("an endpoint cannot do it now", "endpoint", a.to.base, "error", got.problem)
	return false, result{}
}

// isUnsure ends all attempts but the answered one, and tells whether one of them may take effect.
func (k *call) isUnsure() bool {
	for _, a := range slices.Concat(k.open, k.cut) {
		a.cancel()
		if !a.out.Load() {
			<-a.ended // soon; before that, the request can still leave
		}
	}
	out := func(a *attempt) bool { return a.mayHaveArrived(nil) }
	return k.unsure || slices.ContainsFunc(k.open, out) || slices.ContainsFunc(k.cut, out)
}

// giveUp ends the call without a decision.
func (k *call) giveUp() result {
	why := k.trouble()
	if why == nil {
		why = errNoAnswer
	}
	return result{problem: k.refusal, err: why, unsure: k.isUnsure()}
}

// endOf says why ctx ended: with the client, or as its owner wanted.
func endOf(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ErrClosed) || errors.Is(cause, errNoAnswer) {
		return cause
	}
	if errors.Is(cause, ctx.Err()) {
		return cause
	}
	return both(ctx.Err(), cause)
}

// usedUp reports whether the session has refused the number of the request, because it is too old or belongs to another request. With
// another number, the request can be repeated.
func (r *result) usedUp() bool {
	return r.answer == nil && r.err == nil && (r.problem.Code == "request_too_old" || r.problem.Code == "request_mismatch")
}

// fault is the error of a result that is no success.
func (r *result) fault() error {
	switch {
	case r.answer != nil:
		return nil
	case r.err == nil:
		return r.problem
	case r.unsure:
		return both(ErrUnknown, r.err)
	case r.ended:
		return r.err
	}
	return both(ErrUnavailable, r.err)
}

// ask is do for requests that change nothing, whose answer is decoded into into.
func (c *Client) ask(ctx context.Context, r *request, field string, into any) error {
	ctx, end, err := c.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	r.patience = c.config.patience
	res := c.do(ctx, r, func(body []byte) bool { return hasField(field)(body) && json.Unmarshal(body, into) == nil })
	res.unsure = false // the request changes nothing
	return res.fault()
}
