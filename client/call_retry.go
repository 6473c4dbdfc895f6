package client

import (
	"errors"
	"net/http"
	"strings"
	"time"
)

// This file decides which failed attempts are retried, and for how long. Renewals, waits, watches,
// releases and task reports all use it. docs/contribute/client-rules.md specifies the rules.

// failureClass says how a failed attempt affects its operation.
type failureClass int

const (
	// temporary failures are retried.
	temporary failureClass = iota
	// denied means that the server rejected the credential. An established operation retries for a
	// while, because the credential may be in the middle of a rotation.
	denied
	// final is the server's decision, which a retry would not change.
	final
	// foreign means that something other than a DoubleDutch server is at the address. At first
	// contact the address is wrong; later, a proxy is standing in for a server that will be back.
	foreign
)

// classify returns the class of the error of one attempt.
func classify(err error) failureClass {
	if noResponse, ok := errors.AsType[*noResponseError](err); ok && noResponse.permanent {
		return foreign
	}
	problem, ok := errors.AsType[*Problem](err)
	if !ok {
		return temporary
	}

	switch {
	case problem.isTransient(), problem.mayHaveApplied():
		return temporary
	case problem.Code == "unauthorized", problem.Code == "forbidden":
		return denied
	case problem.Code != "":
		return final
	}

	// The response has no code, so it does not come from a DoubleDutch server.
	switch problem.Status {
	case http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge:
		return final // whoever has set the limit, the request will not get smaller
	}
	return foreign
}

// isTransient reports whether p says that the request had no effect and may succeed later.
func (p *Problem) isTransient() bool {
	switch p.Code {
	case "unavailable", "overloaded", "disk_full", "slot_passed", "body_timeout",
		"too_much_text", "share_used", "too_fast",
		"cancelled": // the waiter is gone, or a later attempt has taken its position
		return true
	}
	return strings.HasPrefix(p.Code, "too_many_")
}

// mayHaveApplied reports whether the request may have taken effect in spite of p.
func (p *Problem) mayHaveApplied() bool {
	switch {
	case p.Code == "unknown", p.Code == "internal":
		return true
	case p.isTransient(), p.Status == http.StatusNotImplemented:
		return false
	}
	// The response is from a proxy, or its code is newer than this client.
	return p.Status >= 500 || p.Status == http.StatusTooManyRequests ||
		p.Status == http.StatusRequestTimeout || p.Status == http.StatusTooEarly
}

// markEstablished makes req part of an established operation: one that the server has accepted, and
// that concerns a lease with the given TTL. Like the renewal of such a lease, req then outlasts an
// outage or a rejected credential for one TTL, unless the application has set the retry timeout.
func (c *Client) markEstablished(req *request, ttl time.Duration) {
	req.retryTimeout = c.config.retryTimeout
	req.authRetryTimeout = ttl
	if !c.config.retryTimeoutSet && req.retryTimeout >= 0 {
		req.retryTimeout = max(req.retryTimeout, ttl)
	}
}

// failures holds the failed attempts of one request.
type failures struct {
	client  *Client
	request *request
	// latest holds the latest failure of each endpoint. It is nil until the first failure.
	latest    map[*endpoint]error
	wasDenied bool
	deniedAt  instant // of the first auth error
	// authErrorStands means that no attempt since the latest auth error may have been accepted.
	authErrorStands bool
}

// set records the latest failure of e.
func (f *failures) set(e *endpoint, why error) {
	if f.latest == nil {
		f.latest = map[*endpoint]error{}
	}
	f.latest[e] = why
}

// add records a failed attempt, and updates the endpoint's health in the balancer. It reports
// whether the failure ends the request.
func (f *failures) add(e *endpoint, why error) (ends bool) {
	c := f.client
	f.set(e, why)

	var retryAfter time.Duration
	if problem, ok := errors.AsType[*Problem](why); ok {
		retryAfter = problem.RetryAfter
		if problem.Code != "" {
			c.contacted.Store(true)
		}
	}

	class := classify(why)
	noResponse, gotNoResponse := errors.AsType[*noResponseError](why)
	mayHaveArrived := !gotNoResponse || !noResponse.unsent
	if mayHaveArrived { // a request that was never sent says nothing about the credential
		f.authErrorStands = class == denied
	}
	if class == denied {
		c.balancer.dropLeader(e)
	}
	if class == denied && !f.wasDenied {
		f.wasDenied = true
		f.deniedAt = c.clock.now()
	}

	deniedTooLong := class == denied && c.clock.now().sub(f.deniedAt) >= f.request.authRetryTimeout
	if class == final || deniedTooLong {
		c.balancer.noteResponse(e)
		return true
	}

	c.balancer.noteFailure(e, retryAfter)
	c.config.log().Debug("doubledutch client: request to endpoint failed", "endpoint", e.base, "error", why)
	return f.noEndpointCanWork()
}

// noEndpointCanWork reports whether all endpoints have failed in a way that waiting will not fix.
func (f *failures) noEndpointCanWork() bool {
	c := f.client

	// Only an established operation waits for a certificate to be rotated; see markEstablished.
	isNew := f.request.authRetryTimeout == 0
	deadline := f.request.certificateDeadline
	isOverdue := deadline != 0 && c.clock.now() >= deadline
	if (isNew || isOverdue) && c.balancer.all(func(e *endpoint) bool { return isRejectedCertificate(f.latest[e]) }) {
		return true
	}

	// A request that is sent only once has no later attempt that could find the server back.
	return (f.request.oncePerEndpoint || !c.contacted.Load()) &&
		c.balancer.all(func(e *endpoint) bool { return classify(f.latest[e]) == foreign })
}

// authError returns the latest failure of an endpoint that still rejects the credential, or nil.
func (f *failures) authError() *Problem {
	if !f.authErrorStands {
		return nil
	}

	for _, why := range f.latest {
		if problem, ok := errors.AsType[*Problem](why); ok && classify(problem) == denied {
			return problem
		}
	}
	return nil
}

// combined returns the latest failures of all endpoints as one error, or nil if there are none.
func (f *failures) combined() error {
	var errs endpointErrors
	f.client.balancer.all(func(e *endpoint) bool {
		why := f.latest[e]
		if problem, ok := errors.AsType[*Problem](why); ok {
			retried := *problem
			retried.retried = true
			why = &retried
		}
		if why != nil {
			errs = append(errs, why)
		}
		return true
	})

	if len(errs) == 0 {
		return nil
	}
	return errs
}
