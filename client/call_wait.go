package client

import (
	"context"
	"encoding/json"
	"time"
)

// waitState tracks a wait in a queue, which the client spends in a series of long polls.
type waitState struct {
	clock   *clock
	ttl     time.Duration // of the lease being waited for
	timeout time.Duration // negative for no limit
	began   instant
	polls   int // number of completed polls
	// extraPoll, unless it is 0, is the length of a short poll with which the wait starts.
	extraPoll time.Duration
	// interrupted means that a poll got the problem "unavailable". A server that stops responds
	// like that, and keeps the queue position.
	interrupted bool
}

func (c *Client) newWait(ttl, wait time.Duration) waitState {
	waits := waitState{clock: c.clock, ttl: ttl, timeout: wait, began: c.clock.now()}
	if c.balancer.leader.Load() != nil {
		waits.extraPoll = leaderPoll // only a short request prefers the leader
	}
	return waits
}

// isQueued reports whether the server has accepted the waiter.
func (w *waitState) isQueued() bool { return w.polls > 0 }

// failure returns the error of a wait whose last poll has failed. isConfirmed means that a server
// has since released the lock key. If ctx has interrupted that poll, its outcome is then known, and
// there is no outage. A try has no holder to wait for, so only a slow server makes it outlast ctx.
func (w *waitState) failure(ctx context.Context, last *result, isConfirmed bool) error {
	if isConfirmed && last.contextDone && w.timeout != 0 {
		return contextError(ctx)
	}
	return last.asError()
}

// Polls are short relative to the TTL, so that a lease granted at the end of a poll still has most
// of its TTL left. The first polls are shorter still, to detect an unresponsive endpoint early.
const (
	minPoll = time.Second
	// The server keeps a queue position for 15 s after it last heard from the client. If the
	// client's node is partitioned, some of that time has already passed, and the client must
	// detect the partition and reach another node in the remainder.
	maxPoll = 5 * time.Second
	// retryPoll replaces the poll after a failed attempt. Only a response shows that an outage is
	// over, and a server that restarts often enough may never get to the end of a long poll.
	retryPoll = 100 * time.Millisecond
	// joinPoll only joins the queue. It is the server's shortest poll.
	joinPoll = time.Millisecond
)

// maxWait stays below the server's limit of one year for a wait.
const maxWait = 300 * 24 * time.Hour

// left returns the remaining wait: -1 s if it is unlimited, and 0 once it is over. A request with a
// wait of 0 gives up the queue position, unless the lock has been granted meanwhile.
func (w *waitState) left() time.Duration {
	if w.timeout < 0 {
		return -time.Second
	}

	left := w.timeout - w.clock.now().sub(w.began)
	if left < time.Millisecond {
		return 0
	}
	return left
}

// finalResponseWait is the extra time for a response that is in flight when the wait ends.
const finalResponseWait = time.Second

// endsAt returns when the wait ends. bounded is false if it is unlimited.
func (w *waitState) endsAt() (at instant, bounded bool) {
	if w == nil || w.timeout < 0 {
		return never, false
	}
	return w.began.add(w.timeout), true
}

// next returns the remaining wait and the length of the next poll. Both are 0 if the wait is over.
func (w *waitState) next() (left, poll time.Duration) {
	left = w.left()
	switch {
	case left == 0:
		return 0, 0
	case left > maxWait:
		left = -time.Second // unlimited as far as this poll is concerned
	}
	return left, min(w.ttl/3, w.pollLength())
}

func (w *waitState) pollLength() time.Duration {
	switch {
	case w.extraPoll == 0:
		return backoff(w.polls, minPoll, maxPoll)
	case w.polls == 0:
		return w.extraPoll
	}
	return backoff(w.polls-1, minPoll, maxPoll)
}

// serverWait returns how long the server may hold a poll.
func serverWait(left, poll time.Duration) time.Duration {
	if left > 0 {
		return min(left, poll)
	}
	return poll
}

// withRetryPoll returns r, or a copy with a poll of retryPoll if r has a longer one.
func (r *request) withRetryPoll() *request {
	var fields map[string]json.RawMessage
	if r.serverWait <= retryPoll || json.Unmarshal(r.body, &fields) != nil {
		return r
	}

	fields["poll"] = toJSON(inSeconds(retryPoll))
	retry := *r
	retry.body = toJSON(fields)
	retry.serverWait = retryPoll
	return &retry
}
