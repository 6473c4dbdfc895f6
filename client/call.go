package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/transport"
)

// result is the outcome of a call.
type result struct {
	response *response // set on success
	problem  *Problem  // the server's rejection; nil if err is set
	err      error     // why the client gave up

	ended bool // err says that the context is done

	// maybeApplied means that an attempt without a response may have taken effect, or still may.
	maybeApplied bool
}

// call is a request in progress. It implements retries and failover:
//
//  1. tryInline sends the first attempt on an idle connection, in the caller's goroutine. Most
//     calls end here.
//  2. Otherwise, run picks an endpoint, waits out its backoff, and starts an attempt in a new
//     goroutine.
//  3. If that attempt fails or times out, run returns to step 2. An attempt that timed out stays
//     open, and the first final response from any attempt decides the call. That is safe because
//     all attempts carry the same idempotent request, except that a retry has a shorter poll.
//
// A call never reports that a request had no effect unless that is certain for every attempt.
//
// These time limits apply:
//
//   - giveUpAt ends the call. It follows from the retry timeout and from the caller's wait.
//   - lastRetryAt ends the retries of an endpoint that has failed, if the caller's wait is bounded.
//   - attemptTimeout is how long an attempt runs alone before the next one starts.
//   - request.uselessAfter shortens attempts and pauses as it approaches. It does not end the call.
//   - request.serverWait, the length of a long poll, is added to the retry and attempt timeouts.
//   - leaderTimeout replaces attemptTimeout for a first attempt at the preferred leader.
//
// For example, a renewal starts with 20 s of its lease left, and retries for that long, so
// uselessAfter and giveUpAt are both at 20 s. attemptTimeout is the try timeout of 3 s, or a quarter
// of the time until uselessAfter if that is less. If the only endpoint is silent, attempts start at
// 0, 3, 6, 9, 11.75 and 13.8 s, and then ever more often. The first stays open until giveUpAt.
type call struct {
	client       *Client
	request      *request
	accept       func(body []byte) bool // reports whether a 2xx body is the expected one; may be nil
	ctx          context.Context        // bounds the lifetime of this value
	results      chan attemptResult
	open         []*attempt      // in progress, oldest first
	cancelled    []*attempt      // cancelled to make room for newer attempts
	first        attempt         // the attempt of tryInline
	slow         *transport.Conn // the connection of the first attempt, if that attempt timed out
	maybeApplied bool            // a finished attempt may have taken effect
	giveUpAt     instant
	failed       failures
	reauth       reauthenticator
	metSilence   bool      // an attempt has timed out
	leader       *endpoint // where the first attempt goes; nil once it has started, or for no preference
}

// do sends r until a server gives a final response, the retry timeout expires or ctx is done, in
// which case it returns immediately. A 2xx response that accept rejects counts as a lost response.
// accept may be nil.
func (c *Client) do(ctx context.Context, r *request, accept func(body []byte) bool) result {
	if ctx.Err() != nil {
		return result{err: contextError(ctx), ended: true}
	}
	k := c.newCall(r, accept)
	if done, res := k.tryInline(ctx, never); done {
		return res
	}
	return k.run(ctx)
}

func (c *Client) newCall(r *request, accept func(body []byte) bool) *call {
	k := &call{client: c, request: r, accept: accept, failed: failures{client: c, request: r}}
	k.giveUpAt = k.deadline()
	if r.prefersLeader() {
		k.leader = c.balancer.leader.Load()
	}
	return k
}

// tryInline makes the first attempt in the calling goroutine, if there is an idle connection. If no
// response has arrived at yieldAt, or when it is time to fail over, it leaves the attempt
// open for run.
func (k *call) tryInline(ctx context.Context, yieldAt instant) (done bool, res result) {
	bearer := k.client.config.bearer()
	to, _ := k.next() // a first attempt has no delay
	if to == nil {
		return false, result{}
	}
	r := k.request.outgoing(bearer)
	conn := to.conns.Idle(&r)
	if conn == nil {
		return false, result{}
	}
	a := &k.first
	a.to, a.sent, a.bearer = to, k.client.clock.now(), bearer
	a.out.Store(true)
	timeout := k.start(a)
	yieldAt = min(yieldAt, k.giveUpAt, a.sent.add(timeout))
	limit := time.Now().Add(yieldAt.sub(a.sent))
	stopWatching := conn.CloseOn(ctx)
	err := conn.Send(&r)
	if err == nil {
		err = conn.Await(limit)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		stillOpen := stopWatching() // false if the end of ctx has closed the connection
		if stillOpen {
			k.open, k.slow = append(k.open, a), conn
			return false, result{}
		}
	}
	got := a.result(conn.Finish(&r, limit, err, stopWatching))
	if got.err != nil && ctx.Err() != nil {
		k.maybeApplied = true
		return true, k.ended(ctx)
	}
	return k.receive(got)
}

// run makes attempts until one of them decides the call.
func (k *call) run(ctx context.Context) result {
	whole, cancel := context.WithCancel(ctx)
	defer cancel() // cancels the attempts that are still open
	k.ctx, k.results = whole, make(chan attemptResult)
	launch := time.NewTimer(0)
	defer launch.Stop()
	deadline := time.NewTimer(k.giveUpAt.sub(k.client.clock.now()))
	defer deadline.Stop()
	// While to is set, the launch timer ends the backoff before an attempt at that endpoint. While it
	// is nil, the timer is the timeout of the newest attempt.
	var to *endpoint
	if k.slow != nil {
		k.resumeInline()
	} else {
		to = k.plan(launch)
	}
	for to != nil || len(k.open) > 0 {
		select {
		case <-ctx.Done():
			return k.ended(ctx)
		case <-deadline.C:
			for _, a := range k.open {
				k.timedOut(a)
			}
			return k.giveUp()
		case <-launch.C:
			if to != nil {
				a := k.launch(to)
				launch.Reset(k.start(a))
				to = nil
				continue
			}
			if more := k.leaderTimeLeft(k.open[len(k.open)-1]); more > 0 {
				launch.Reset(more)
				continue
			}
			k.stall() // the newest attempt has timed out
		case got := <-k.results:
			k.drop(got.of)
			if done, res := k.receive(got); done {
				return res
			}
			// While a newer attempt is in progress, the failure of an older one does not start
			// another.
			if to != nil || k.newestOpen() {
				continue
			}
		}
		to = k.plan(launch)
	}
	return k.giveUp()
}

// resumeInline waits in the background for the response to the attempt that tryInline has left open.
func (k *call) resumeInline() {
	a, conn := k.open[0], k.slow
	r := k.request.outgoing(a.bearer)
	k.background(a, func(ctx context.Context) attemptResult {
		return a.result(conn.Finish(&r, time.Time{}, nil, conn.CloseOn(ctx)))
	})
}

// start records that a is the newest attempt, and returns how long it may take.
func (k *call) start(a *attempt) time.Duration {
	timeout := k.request.serverWait + k.attemptTimeout()
	if k.leader != nil {
		a.leaderDeadline, k.leader = a.sent.add(timeout), nil
		return min(timeout, leaderTimeout)
	}
	return timeout
}

// leaderTimeLeft returns how much longer a may take. A leader that has meanwhile responded to other
// requests is only busy, and a retry would add to its load.
func (k *call) leaderTimeLeft(a *attempt) time.Duration {
	if a.leaderDeadline == 0 {
		return 0
	}
	return min(a.leaderDeadline, k.client.balancer.lastResponse(a.to).add(leaderTimeout)).sub(k.client.clock.now())
}

// plan returns the next endpoint and sets launch to fire when it may be tried. It returns nil if
// there is to be no further attempt.
func (k *call) plan(launch *time.Timer) *endpoint {
	if k.failed.latest != nil {
		k.request = k.request.withRetryPoll()
	}
	to, pause := k.next()
	if to == nil {
		launch.Stop()
	} else {
		launch.Reset(pause)
	}
	return to
}

// receive handles the result of an attempt and reports whether it decides the call.
func (k *call) receive(got attemptResult) (bool, result) {
	if resp := got.response; resp != nil && k.accept != nil {
		accepted := k.accept(resp.body)
		if !accepted {
			got.response, got.err = nil, foreignSuccess(resp.from.base, resp.status, resp.body)
		}
	}
	a := got.of
	if a.atFollower && k.request.isRetriableWrite() {
		defer k.client.sawFollower(a.to) // deferred, so that a failure of the preferred leader, recorded below, postpones the search for a new one
	}
	if got.response != nil {
		k.client.contacted.Store(true)
		// A late response does not restore an endpoint's health, unless it has only missed
		// leaderTimeout, which is too short to hold against it.
		if !a.stalled || a.leaderDeadline != 0 {
			k.client.balancer.ok(a.to)
		}
		return true, result{response: got.response, maybeApplied: k.cancelRest()}
	}
	why := k.noteFailure(got)
	credentialChanged := k.reauth.shouldRetry(k.client, a, why)
	if credentialChanged {
		return false, result{}
	}
	endsCall := k.failed.add(a.to, k.client.config.explainCredentials(why))
	switch {
	case !endsCall:
		return false, result{}
	case got.problem == nil:
		return true, k.giveUp()
	}
	return true, result{problem: got.problem, maybeApplied: k.cancelRest()}
}

// noteFailure records whether a failed attempt may have taken effect, and returns why it has failed:
// a transport error or the server's rejection.
func (k *call) noteFailure(got attemptResult) error {
	if a := got.of; got.err != nil {
		if a.mayHaveArrived(got.err) { // a failure to connect says nothing about the open connections
			k.client.replaceConnections(a.to, a.sent)
		}
		k.maybeApplied = k.maybeApplied || a.mayHaveArrived(got.err)
		return got.err
	}
	k.maybeApplied = k.maybeApplied || got.problem.mayHaveApplied()
	if w := k.request.waits; w != nil && w.wait != 0 && got.problem.Code == "unavailable" {
		w.interrupted = true
	}
	return got.problem
}

// ended returns the result of a call whose context is done.
func (k *call) ended(ctx context.Context) result {
	if errors.Is(context.Cause(ctx), errTimeout) && k.failed.authError() != nil {
		return k.giveUp() // the client's own limit has passed, not the caller's
	}
	return result{err: both(contextError(ctx), k.failed.combined()), ended: true, maybeApplied: k.cancelRest()}
}

// deadline returns when the call gives up: after the retry timeout, or at the end of a bounded wait.
// Even a caller that does not wait allows the server one try timeout for its response.
func (k *call) deadline() instant {
	r, now, end := k.request, k.client.clock.now(), never
	if r.retryTimeout >= 0 {
		end = now.add(r.retryTimeout).add(r.serverWait)
	}
	if waitEnd, bounded := r.waits.endsAt(); bounded {
		afterWait := max(waitEnd, now).add(finalResponseWait)
		afterOneTry := r.waits.began.add(k.client.config.tryTimeout)
		end = min(end, max(afterWait, afterOneTry))
	}
	return end
}

// attemptTimeout returns how long an attempt may take in addition to serverWait.
func (k *call) attemptTimeout() time.Duration {
	d := k.client.config.tryTimeout
	if k.request.uselessAfter != 0 {
		d = min(d, max(k.usefulFor()/4, minTry))
	} else if retryTimeout := k.client.config.retryTimeout; retryTimeout > 0 {
		// Leave time for a new connection, which may work even if there is no other endpoint.
		d = min(d, max(retryTimeout/triesPerTimeout, minTry))
	}
	// Leave time for the endpoints that have not been tried yet.
	left := k.giveUpAt.sub(k.client.clock.now()) - k.request.serverWait
	share := left / time.Duration(1+k.client.balancer.count(k.isUntried))
	return min(d, max(share, minTry))
}

// triesPerTimeout is the least number of attempts that fit into the retry timeout. That many can be
// open at once, so that a slow response to the first one still counts.
const triesPerTimeout = 3

// maxCancelled is how many cancelled attempts are tracked. Older ones count as possibly applied.
const maxCancelled = 16

// An approaching deadline shortens attempts and the pauses between them, but not below these.
const (
	minTry   = 20 * time.Millisecond
	minPause = 10 * time.Millisecond
)

// usefulFor returns the time until a response stops being useful.
func (k *call) usefulFor() time.Duration { return k.request.uselessAfter.sub(k.client.clock.now()) }

// next returns the endpoint to try and the delay before trying it, or nil if retrying is pointless.
func (k *call) next() (*endpoint, time.Duration) {
	if k.mustNotRetry() {
		return nil, 0
	}
	if k.leader != nil {
		return k.leader, 0
	}
	to, pause := k.client.balancer.pick(k.stateOf)
	if k.request.once && !k.isUntried(to) {
		return nil, 0
	}
	switch {
	// The backoff is from another request, whose rejection may not apply to this one. If that request
	// has exceeded a quota, this one may even be the release that it waits for.
	case k.failed.latest == nil:
		pause = 0
	case k.request.uselessAfter != 0:
		pause = min(pause, max(k.usefulFor()/8, minPause))
	}
	if pause > 0 && k.client.clock.now().add(pause) >= k.lastRetryAt() {
		return nil, 0
	}
	return to, pause
}

// stateOf tells the balancer what this call knows about e.
func (k *call) stateOf(e *endpoint) endpointState {
	_, bounded := k.request.waits.endsAt()
	switch {
	case slices.ContainsFunc(k.open, func(a *attempt) bool { return a.to == e }):
		return busy
	case (bounded || k.request.once) && k.isUntried(e):
		return untried
	}
	return ordinary
}

// isUntried reports whether this call has not yet tried e.
func (k *call) isUntried(e *endpoint) bool {
	return k.failed.latest[e] == nil && !slices.ContainsFunc(k.open, func(a *attempt) bool { return a.to == e })
}

// lastRetryAt returns until when a failed endpoint may be retried: the end of the wait. A server
// that is reachable but temporarily unavailable, as during an election, gets at least one try
// timeout.
func (k *call) lastRetryAt() instant {
	last, bounded := k.request.waits.endsAt()
	if !bounded {
		return never
	}
	for _, err := range k.failed.latest {
		var e *noResponseError
		if !errors.As(err, &e) || !e.unsent {
			last = max(last, k.request.waits.began.add(k.client.config.tryTimeout))
		}
	}
	return last
}

// mustNotRetry reports whether a request that is not idempotent may already have taken effect.
func (k *call) mustNotRetry() bool {
	return k.request.once && k.request.method != http.MethodGet && (k.maybeApplied || len(k.open) > 0)
}

// launch starts another attempt.
func (k *call) launch(to *endpoint) *attempt {
	// The attempts of an urgent request get ever shorter, so its oldest one stays open to the end.
	// Otherwise, none might last long enough for a slow server.
	kept := 0
	if k.request.isUrgent() || k.request.keepsFirstAttempt {
		kept = 1
	}
	maxOpen := kept + max(triesPerTimeout, k.client.balancer.size())
	if len(k.open) >= maxOpen {
		oldest := k.open[kept]
		oldest.cancel()
		k.drop(oldest)
		k.cancelled = append(k.cancelled, oldest) // its request may still be sent
		if len(k.cancelled) > maxCancelled {
			k.cancelled, k.maybeApplied = k.cancelled[1:], true
		}
	}
	a := k.client.newAttempt(to)
	r := k.request.outgoing(a.bearer)
	if k.metSilence && !k.client.traced {
		// The application has supplied the http.Client, whose busy HTTP/2 connections cannot be closed
		// from here. This retry may get the silent connection again, but no later request will.
		r.SingleUse = true
	}
	a.out.Store(!k.client.traced)
	k.open = append(k.open, a)
	k.background(a, func(ctx context.Context) attemptResult { return k.client.try(ctx, &r, a) })
	return a
}

// background runs an attempt in a new goroutine.
func (k *call) background(a *attempt, try func(ctx context.Context) attemptResult) {
	ctx, cancel := context.WithCancel(k.ctx)
	a.cancel, a.ended = cancel, make(chan struct{})
	k.client.running.spawn(func() {
		defer close(a.ended)
		defer cancel()
		got := try(ctx)
		if got.err != nil && ctx.Err() != nil {
			return // cancelled, so the call no longer wants the result
		}
		select {
		case k.results <- got:
		case <-ctx.Done():
		}
	})
}

// stall marks the newest attempt as timed out, but leaves it open.
func (k *call) stall() {
	newest := k.open[len(k.open)-1]
	newest.stalled, k.metSilence = true, true
	k.client.balancer.stalled(newest.to)
	k.client.log.Debug("doubledutch client: endpoint timed out; trying another", "endpoint", newest.to.base)
	k.timedOut(newest)
	// A server that is silent for long may have accepted the credential, so an earlier auth error no
	// longer explains the call. The last attempts before a deadline are too short to suggest that.
	if k.client.clock.now().sub(newest.sent) >= k.request.serverWait+finalResponseWait {
		k.failed.authErrorStands = false
	}
}

// timedOut records that a has had no response in time. An earlier error response of the same
// endpoint stays, because it explains more than a last attempt that had little time left.
func (k *call) timedOut(a *attempt) {
	if a.mayHaveArrived(nil) { // a slow handshake says nothing about the open connections
		k.client.replaceConnections(a.to, a.sent)
	}
	if _, responded := errors.AsType[*Problem](k.failed.latest[a.to]); !responded {
		k.failed.set(a.to, explain(a.to.base, errTimeout))
	}
}

// newestOpen reports whether an attempt is in progress that has not timed out yet.
func (k *call) newestOpen() bool { return len(k.open) > 0 && !k.open[len(k.open)-1].stalled }

// drop removes a from the open attempts.
func (k *call) drop(a *attempt) {
	k.open = slices.DeleteFunc(k.open, func(b *attempt) bool { return a == b })
}

// cancelRest cancels all remaining attempts, and reports whether any attempt may have taken effect.
func (k *call) cancelRest() bool {
	for _, a := range slices.Concat(k.open, k.cancelled) {
		a.cancel()
		if !a.out.Load() { // the request has not been sent yet
			<-a.ended // returns quickly; until then, the request could still be sent
		}
	}
	mayHaveArrived := func(a *attempt) bool { return a.mayHaveArrived(nil) }
	return k.maybeApplied || slices.ContainsFunc(k.open, mayHaveArrived) || slices.ContainsFunc(k.cancelled, mayHaveArrived)
}

// giveUp ends the call without a final response.
func (k *call) giveUp() result {
	if p := k.failed.authError(); p != nil {
		return result{problem: p, maybeApplied: k.cancelRest()}
	}
	why := k.failed.combined()
	if why == nil {
		why = errTimeout
	}
	return result{err: why, maybeApplied: k.cancelRest()}
}

// contextError returns why ctx is done: because the client was closed, or for the caller's reason.
func contextError(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ErrClosed) || errors.Is(cause, errTimeout) {
		return cause
	}
	if errors.Is(cause, ctx.Err()) {
		return cause
	}
	return both(ctx.Err(), cause)
}

// sequenceRejected reports whether the session rejected the request's sequence number as too old or
// as belonging to another request. The request can be retried with a new number.
func (r *result) sequenceRejected() bool {
	return r.response == nil && r.err == nil && (r.problem.Code == "request_too_old" || r.problem.Code == "request_mismatch")
}

// asError returns the error for a result, or nil if it is a success.
func (r *result) asError() error {
	switch {
	case r.response != nil:
		return nil
	case r.err == nil:
		return r.problem
	case r.maybeApplied:
		return both(ErrUnknown, r.err)
	case r.ended:
		return r.err
	}
	return both(ErrUnavailable, r.err)
}

// query is do for a request without lasting effects. It decodes the response, which must have the
// named field, into into.
func (c *Client) query(ctx context.Context, r *request, field string, into any) error {
	r.retryTimeout = c.config.retryTimeout
	return c.read(ctx, r, field, into)
}

// read is query for a request whose retry timeout is already set.
func (c *Client) read(ctx context.Context, r *request, field string, into any) error {
	ctx, end, err := c.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	res := c.do(ctx, r, func(body []byte) bool { return hasField(field)(body) && json.Unmarshal(body, into) == nil })
	res.maybeApplied = false // the request changes nothing
	return res.asError()
}
