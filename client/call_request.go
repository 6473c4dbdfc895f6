package client

import (
	"context"
	"errors"
	"net/http"
	"path"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/transport"
)

// request is one logical request to the cluster, which may be sent several times and to several
// endpoints. It must be idempotent unless oncePerEndpoint is set.
type request struct {
	method, path string
	query        string
	body         []byte            // JSON; nil for no body
	key          string            // the Lock-Key header, if not empty
	header       map[string]string // additional headers

	// serverWait is how long the server may hold the request while it waits for a lock.
	serverWait time.Duration
	// uselessAfter is when a response stops being useful, or 0 if it never does. The closer it is,
	// the sooner the call fails over to another endpoint.
	uselessAfter instant
	// retryTimeout is how long to retry. Negative means until the context is done.
	retryTimeout time.Duration
	// authRetryTimeout is how long to retry while the server rejects the credential.
	authRetryTimeout time.Duration
	// certificateDeadline, unless it is 0, ends the retries if every server rejects the client
	// certificate. It is for a retryTimeout that is meant only for outages.
	certificateDeadline instant
	// waits is the caller's wait, which also bounds how long an outage is tolerated. It may be nil.
	waits *waitState
	// onOutage, unless it is nil, is called before each retry once every endpoint has failed, with the
	// time since the first such retry. It runs in the caller's goroutine.
	onOutage func(why error, lasted time.Duration)
	// place is set for the first request of an acquire that counts against the client's window.
	place *windowPlace
	// wasHeldBack means that the request has waited for that place.
	wasHeldBack bool
	// oncePerEndpoint sends the request to each endpoint at most once. Unless it is a read, it is
	// also not sent again after an attempt that may have taken effect.
	oncePerEndpoint bool
	// keepsFirstAttempt leaves the first attempt open to the end of the call, however many follow
	// it. An urgent request always does that.
	keepsFirstAttempt bool
	// isEventStream means that the response is an event stream.
	isEventStream bool
}

// isUrgent reports whether r is a release, or a renewal through a single route.
func (r *request) isUrgent() bool { return r.uselessAfter != 0 }

func (r *request) isRenewal() bool { return r.isUrgent() && r.method == http.MethodPost }

func (r *request) isRelease() bool { return r.isUrgent() && !r.isRenewal() }

// isRead reports whether r is known to change nothing.
func (r *request) isRead() bool {
	asksIfDue, _ := path.Match("/v1/tasks/*/due", r.path) // the pattern is valid
	return r.method == http.MethodGet || asksIfDue
}

// outgoing returns r for one attempt with the given API key.
func (r *request) outgoing(bearer string) transport.Request {
	return transport.Request{
		Method: r.method,
		Path:   r.path,
		Query:  r.query,
		Body:   r.body,
		Bearer: bearer,
		Key:    r.key,
		Header: r.header,
		Waits:  r.serverWait != 0,
		Queued: r.serverWait > 0 && r.waits != nil && r.waits.isQueued(),
		Urgent: r.isUrgent(),
	}
}

// response is a 2xx response.
type response struct {
	status int
	body   []byte
	sent   instant // when the request was sent
	from   *endpoint
}

// attempt is one transmission of a request to one endpoint.
type attempt struct {
	to      *endpoint
	sent    instant
	bearer  string // the API key at that instant
	cancel  context.CancelFunc
	stalled bool // the attempt has timed out, but a late response still counts
	// leaderDeadline is set if the attempt went to the preferred leader. It is the regular timeout,
	// which applies only as long as the leader responds to other requests.
	leaderDeadline instant
	// atFollower means that the response has the mark of a follower.
	atFollower bool
	// atBusyServer means that the response has the header Server-Busy.
	atBusyServer bool
	// mayBeSent is set before any part of the request can be sent. If the transport does not report
	// that moment, it is set from the start.
	mayBeSent atomic.Bool
	ended     chan struct{} // closed when the attempt has finished
	response  response      // storage for the response, to save an allocation
}

func (c *Client) newAttempt(to *endpoint) *attempt {
	return &attempt{to: to, sent: c.clock.now(), bearer: c.config.bearer()}
}

// attemptResult is the outcome of an attempt. Exactly one of response, problem and err is set.
type attemptResult struct {
	attempt  *attempt
	response *response // a 2xx status
	problem  *Problem  // any other status
	err      error     // no response
}

// sendAttempt sends req to one endpoint, once.
func (c *Client) sendAttempt(ctx context.Context, req *transport.Request, attempt *attempt) attemptResult {
	var sending func()
	if c.hasOwnTransport {
		sending = func() { attempt.mayBeSent.Store(true) }
	}
	return attempt.result(attempt.to.conns.Do(ctx, req, sending, func() { c.balancer.dropLeader(attempt.to) }))
}

// result classifies the response to a, or its error.
func (a *attempt) result(resp transport.Response, err error) attemptResult {
	if err != nil {
		return attemptResult{attempt: a, err: explainNoResponse(a.to.base, err)}
	}

	a.atFollower = resp.AtFollower
	a.atBusyServer = resp.Busy
	if resp.Status/100 == 2 {
		a.response = response{status: resp.Status, body: resp.Body, sent: a.sent, from: a.to}
		return attemptResult{attempt: a, response: &a.response}
	}
	return attemptResult{attempt: a, problem: newProblem(resp.HTTP, resp.Body)}
}

// mayHaveArrived reports whether the endpoint may have received the request of an attempt that
// failed with err. Pass nil for an attempt that is still in progress.
func (a *attempt) mayHaveArrived(err error) bool {
	var noResponse *noResponseError
	return a.mayBeSent.Load() && !(errors.As(err, &noResponse) && noResponse.unsent)
}
