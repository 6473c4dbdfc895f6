package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// request is one logical request to the cluster, which may be sent several times and to several
// endpoints. It must be idempotent unless once is set.
type request struct {
	method, path string
	query        string
	body         []byte            // JSON; nil for no body
	key          string            // the Lock-Key header, if not empty
	header       map[string]string // additional headers

	// serverWait is how long the server may hold the request while it waits for a lock.
	serverWait time.Duration
	// until is when a response stops being useful, or 0 if it never does. The closer it is, the
	// sooner the call fails over to another endpoint.
	until instant
	// retryTimeout is how long to retry. Negative means until the context is done.
	retryTimeout time.Duration
	// denialTimeout is how long to retry while the server rejects the credential.
	denialTimeout time.Duration
	// waits is the caller's wait, which also bounds how long an outage is tolerated. It may be nil.
	waits *waitState
	// once sends the request to each endpoint at most once. Unless it is a GET, it is also not sent
	// again after an attempt that may have taken effect.
	once bool
	// events means that the response is an event stream.
	events bool
	// singleUse means that the connection that carries the request takes no further ones.
	singleUse bool
}

// isUrgent reports whether r is a renewal or a release.
func (r *request) isUrgent() bool { return r.until != 0 }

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
	// leaderUntil is set if the attempt went to the preferred leader. It is the regular timeout,
	// which applies only as long as the leader responds to other requests.
	leaderUntil instant
	// atFollower means that the response has the mark of a follower.
	atFollower bool
	// out is set before any part of the request can be sent. If the transport does not report that
	// moment, out is set from the start.
	out   atomic.Bool
	ended chan struct{} // closed when the attempt has finished
	got   response      // storage for the response, to save an allocation
}

func (c *Client) newAttempt(to *endpoint) *attempt {
	return &attempt{to: to, sent: c.clock.now(), bearer: c.config.bearer()}
}

// attemptResult is the outcome of an attempt. Exactly one of response, problem and err is set.
type attemptResult struct {
	of       *attempt
	response *response // a 2xx status
	problem  *Problem  // any other status
	err      error     // no response
}

// maxResponse is the largest response body that is read, in bytes.
const maxResponse = 64 << 20

// try sends r to one endpoint, once.
func (c *Client) try(ctx context.Context, r *request, a *attempt) attemptResult {
	if a.to.conns.canSend(r, a.bearer) {
		switch l, err := a.to.conns.get(ctx); {
		case err == nil:
			stop := l.closeOn(ctx)
			a.out.Store(true)
			if got := a.readResponse(l, r, time.Time{}, l.send(r, a.bearer), stop); !errors.Is(got.err, errConnectionLimit) {
				return got
			}
			c.balancer.dropLeader(a.to)
		case errors.Is(err, errPoolCannotGrow):
			c.balancer.dropLeader(a.to)
		case !errors.Is(err, errUseNetHTTP):
			return a.failed(err)
		}
	}
	if c.traced {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { a.out.Store(true) }})
	}
	resp, err := c.send(ctx, r, a.to, a.bearer)
	if err != nil {
		return a.failed(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return a.failed(err)
	}
	a.atFollower = isFollowerResponse(resp.Header)
	return a.responded(resp.StatusCode, resp, body)
}

// readResponse reads the response to r from l, which must start before by unless by is zero. err is
// the result of sending r, and stop is the result of l.closeOn.
func (a *attempt) readResponse(l *httpConn, r *request, by time.Time, err error, stop func() bool) attemptResult {
	var status int
	var resp *http.Response
	var body []byte
	keep := false
	if err == nil {
		status, resp, body, keep, err = l.receive(r, by)
		a.atFollower = err == nil && l.atFollower
	}
	if stop() && keep {
		l.conns.put(l)
	} else {
		l.close()
	}
	if err != nil {
		return a.failed(err)
	}
	return a.responded(status, resp, body)
}

func (a *attempt) failed(err error) attemptResult {
	return attemptResult{of: a, err: explain(a.to.base, err)}
}

// responded classifies a response by its status. For a 2xx status, resp may be nil.
func (a *attempt) responded(status int, resp *http.Response, body []byte) attemptResult {
	if status/100 == 2 {
		a.got = response{status: status, body: body, sent: a.sent, from: a.to}
		return attemptResult{of: a, response: &a.got}
	}
	return attemptResult{of: a, problem: newProblem(resp, body)}
}

const userAgent = "doubledutch-go"

// send sends r through net/http. The caller must read and close the response body.
func (c *Client) send(ctx context.Context, r *request, to *endpoint, bearer string) (*http.Response, error) {
	target := to.base + r.path
	if r.query != "" {
		target += "?" + r.query
	}
	var body io.Reader
	if r.body != nil {
		body = bytes.NewReader(r.body)
	}
	ctx, endTurn := to.conns.takeTurn(ctx, r)
	defer endTurn()
	req, err := http.NewRequestWithContext(ctx, r.method, target, body)
	if err != nil {
		return nil, err
	}
	req.Close = r.singleUse
	req.Header.Set("User-Agent", userAgent)
	if r.body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}
	if r.key != "" {
		req.Header.Set("Lock-Key", r.key)
	}
	for name, value := range r.header {
		req.Header[name] = []string{value} // not canonicalized; see Session.number
	}
	resp, err := cmp.Or(to.http, c.http).Do(req)
	if err != nil {
		return nil, err
	}
	to.conns.noteFallback(r, resp)
	resp.Request = req // a custom transport may not have set it
	return resp, nil
}

// mayHaveArrived reports whether the endpoint may have received the request of an attempt that
// failed with err. Pass nil for an attempt that is still in progress.
func (a *attempt) mayHaveArrived(err error) bool {
	var e *noResponseError
	return a.out.Load() && !(errors.As(err, &e) && e.unsent)
}
