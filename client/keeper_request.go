package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/transport"
)

// This file builds and sends the keeper's requests, and handles their responses. They do not go
// through a [call]: a retry would repeat leases that have since been released, renewed or lost.

const (
	renewPath = "/v1/renew"
	// maxRenewBody is half of what a server accepts. That is also fewer than its 1,000 elements.
	maxRenewBody = 32 << 10

	// A request stays open for as long as it can help a lease, and for at least one try timeout. Ending
	// it closes its connection, which an overloaded server may not replace. One request is enough to
	// await a very slow server, so beside an older one that stays open for longer, a request ends
	// after maxOpenTimeouts try timeouts.
	maxOpenTimeouts = 5
	// Beside maxOpenRequests of earlier steps, a request ends when it is overdue. An outage would
	// otherwise use up the application's file descriptors.
	maxOpenRequests = 32

	// firstRetryWait is the wait after a failed request. It doubles with each failure in a row.
	firstRetryWait = 25 * time.Millisecond
)

// renewRequest is one POST /v1/renew.
type renewRequest struct {
	schedules []*schedule // in the order of the body
	body      []byte
	attempt   *attempt
	ctx       context.Context // bounds the lifetime of this value
	end       context.CancelCauseFunc
	openFor   time.Duration
	overdueAt instant // the end of its shortest patience
	failures  int     // the keeper's, when it was sent

	// progress is shared with its leases, and is guarded by the keeper's mutex.
	progress *progress
	// followsSilence means that an earlier request is overdue, and none has succeeded since.
	followsSilence bool
	// isJudged means that the keeper has decided whether to leave its node. It is guarded by the
	// keeper's mutex.
	isJudged bool
}

// newRequestsLocked divides the leases among requests, the most urgent ones first.
func (k *keeper) newRequestsLocked(due []*schedule, now instant) (requests []*renewRequest) {
	slices.SortFunc(due, func(a, b *schedule) int { return cmp.Compare(a.timeLeft, b.timeLeft) })
	for len(due) > 0 {
		body, count := renewBody(due)
		requests = append(requests, k.newRequestLocked(due[:count], body, now))
		due = due[count:]
	}
	return requests
}

// renewBody returns a body with as many of the leases as fit, and their number, which is at least 1.
func renewBody(due []*schedule) (body []byte, count int) {
	const start, end = `{"renewals":[`, "]}"

	body = []byte(start)
	for _, s := range due {
		if s.element == nil {
			s.element = toJSON(s.renewal.subject)
		}
		if count > 0 {
			if len(body)+len(",")+len(s.element)+len(end) > maxRenewBody {
				break
			}
			body = append(body, ',')
		}
		body = append(body, s.element...)
		count++
	}
	return append(body, end...), count
}

// newRequestLocked opens a request for leases that are sorted by their time left.
func (k *keeper) newRequestLocked(schedules []*schedule, body []byte, now instant) *renewRequest {
	tryTimeout := k.client.config.tryTimeout
	shortestPatience := tryTimeout
	roundProgress := new(progress)
	for _, s := range schedules {
		s.noteSent(now, tryTimeout, roundProgress)
		shortestPatience = min(shortestPatience, s.patience)
	}

	openFor := max(schedules[len(schedules)-1].timeLeft, tryTimeout)
	if k.isLong(openFor) && k.hasOlderLongRequestLocked(now) {
		openFor = maxOpenTimeouts * tryTimeout
	}
	if k.countOlderRequestsLocked(now) >= maxOpenRequests {
		openFor = shortestPatience
	}

	req := &renewRequest{
		schedules:      schedules,
		body:           body,
		attempt:        &attempt{to: k.nodes.choose(now), sent: now},
		openFor:        openFor,
		overdueAt:      now.add(shortestPatience),
		failures:       k.failures,
		progress:       roundProgress,
		followsSilence: k.nodes.metSilence,
	}
	req.ctx, req.end = context.WithCancelCause(k.client.closing)
	req.attempt.mayBeSent.Store(!k.client.hasOwnTransport) // as in call.launch
	k.open[req] = struct{}{}
	return req
}

// countOlderRequestsLocked returns how many requests of earlier steps are still open.
func (k *keeper) countOlderRequestsLocked(now instant) (count int) {
	for req := range k.open {
		if req.attempt.sent < now {
			count++
		}
	}
	return count
}

// isLong reports whether a request would stay open for more than maxOpenTimeouts try timeouts.
func (k *keeper) isLong(openFor time.Duration) bool {
	return openFor/maxOpenTimeouts > k.client.config.tryTimeout // a product could overflow
}

// hasOlderLongRequestLocked reports whether a long request of an earlier step is still open.
func (k *keeper) hasOlderLongRequestLocked(now instant) bool {
	for req := range k.open {
		if req.attempt.sent < now && k.isLong(req.openFor) && req.ctx.Err() == nil {
			return true
		}
	}
	return false
}

// endOvertakenLocked ends the long requests that have lasted for maxOpenTimeouts try timeouts, if a
// newer one has renewed something. A request that the network has swallowed would otherwise keep all
// others short for as long as its longest lease lasts.
func (k *keeper) endOvertakenLocked(now instant) {
	for req := range k.open {
		if req.attempt.sent < k.nodes.newestRenewal && k.isLong(now.sub(req.attempt.sent)) {
			req.end(errTimeout)
		}
	}
}

// send makes the request's only attempt, and handles its outcome.
func (k *keeper) send(req *renewRequest) {
	c := k.client
	defer req.end(nil)
	ctx, cancel := context.WithTimeoutCause(req.ctx, req.openFor, errTimeout)
	defer cancel()

	req.attempt.bearer = c.config.bearer()
	got := c.sendAttempt(ctx, &transport.Request{
		Method:    http.MethodPost,
		Path:      renewPath,
		Body:      req.body,
		Bearer:    req.attempt.bearer,
		Urgent:    true,
		ForKeeper: true,
		SingleUse: req.followsSilence && !c.hasOwnTransport, // as in call.launch
	}, req.attempt)
	if req.attempt.atBusyServer {
		c.window.NoteBusy()
	}

	var reply struct{ Results []json.RawMessage }
	switch {
	case c.closing.Err() != nil: // all leases have ended
	case got.err != nil && ctx.Err() != nil:
		k.fail(req, errTimeout)
	case got.err != nil:
		k.fail(req, got.err)
	case got.problem != nil:
		k.fail(req, got.problem)
	case json.Unmarshal(got.response.body, &reply) != nil || len(reply.Results) != len(req.schedules):
		k.fail(req, foreignSuccess(req.attempt.to.base, got.response.status, got.response.body))
	default:
		k.applyResults(req, reply.Results)
	}
}

// applyResults passes each result to its lease. A result counts however late it is.
func (k *keeper) applyResults(req *renewRequest, results []json.RawMessage) {
	var renewed []*renewal
	var rejected []*schedule
	for i, s := range req.schedules {
		if s.renewal.apply(req.attempt, results[i]) {
			renewed = append(renewed, s.renewal)
		} else {
			rejected = append(rejected, s)
		}
	}

	k.mu.Lock()
	now := k.client.clock.now()
	wasInTime := !req.isJudged
	delete(k.open, req)
	k.failures = 0
	req.progress.at = 0 // it must not delay the next renewal
	if len(renewed) > 0 {
		k.nodes.noteRenewal(req.attempt, now)
		k.noteProgressLocked(req.attempt.sent, now)
	}
	k.retrySoonLocked(req, rejected, now, math.MaxInt64)
	k.mu.Unlock()

	if wasInTime {
		k.client.balancer.noteResponse(req.attempt.to)
	}
	k.client.checkSessions(renewed)
}

// noteProgressLocked restarts the wait of the leases in the open requests that were sent at sent.
func (k *keeper) noteProgressLocked(sent, now instant) {
	for req := range k.open {
		if req.attempt.sent == sent {
			req.progress.at = now
		}
	}
}

// fail handles a request without results. That says nothing about any lease, whatever the error's
// code is: a server of an older release responds with "not_found", for example.
func (k *keeper) fail(req *renewRequest, why error) {
	c := k.client
	why = c.config.explainCredentials(why)

	k.mu.Lock()
	leaves := k.judgeLocked(req)
	k.mu.Unlock()
	if leaves {
		c.distrustAfterFailure(req.attempt, why)
	}

	wait := backoff(req.failures, firstRetryWait, math.MaxInt64)
	problem, isResponse := errors.AsType[*Problem](why)
	switch {
	case isResponse && problem.Status == http.StatusUnauthorized:
		c.refreshCredentials(req.attempt)
		if c.config.bearer() != req.attempt.bearer {
			wait = 0
		}
	case isResponse && problem.Code == "unavailable":
		c.leaveUnreadyNode()
	}
	class := classify(why)
	isRouteRejected := isResponse && (class == final || class == foreign)
	req.recordFailure(why)

	k.mu.Lock()
	delete(k.open, req)
	if k.failures == req.failures { // requests that were sent together count as one failure
		k.failures++
	}
	k.retrySoonLocked(req, req.schedules, c.clock.now(), wait)
	warns := isRouteRejected && !k.hasWarned
	k.hasWarned = k.hasWarned || warns
	k.mu.Unlock()

	endpoint := req.attempt.to.base
	if warns {
		c.config.log().Warn("doubledutch client: cannot renew leases; every server and proxy must accept this route",
			"route", "POST "+renewPath, "endpoint", endpoint, "error", why)
	} else {
		c.config.log().Debug("doubledutch client: renewal failed", "endpoint", endpoint, "error", why)
	}
}

// retrySoonLocked shortens the wait of leases that req has not renewed.
func (k *keeper) retrySoonLocked(req *renewRequest, schedules []*schedule, now instant, wait time.Duration) {
	next := never
	for _, s := range schedules {
		s.retrySoon(req.attempt.sent, now, wait)
		next = min(next, s.dueAt(k.jitter))
	}
	if next != never {
		k.wakeLocked(next, now)
	}
}

// recordFailure gives the leases of req a cause for the error of their expiry.
func (req *renewRequest) recordFailure(why error) {
	isTimeout := errors.Is(why, errTimeout)
	cause := renewalFailure(req.attempt.to, why)
	for _, s := range req.schedules {
		renewedAt, confirmed := s.renewal.lastRenewal()
		isOutdated := confirmed && renewedAt >= req.attempt.sent
		// An earlier error explains more than the last requests, which have had little time.
		if !isOutdated && !(isTimeout && s.renewal.validity.lastFailure() != nil) {
			s.renewal.validity.recordFailure(cause)
		}
	}
}

// renewalFailure returns the error for a renewal at e that is going to be sent again.
func renewalFailure(e *endpoint, why error) error {
	if errors.Is(why, errTimeout) {
		return explainNoResponse(e.base, why)
	}
	if problem, ok := errors.AsType[*Problem](why); ok {
		retried := *problem
		retried.retried = true
		return fmt.Errorf("POST %s%s: %w", e.base, renewPath, &retried)
	}
	return why
}
