package waiter

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// Policy says how a request waits, and what happens if its client goes away. The zero value waits
// until the end, for a client that chose its own lock key.
type Policy struct {
	// NewKey means that the server generated the lock key. A client that gets no response never
	// learns it, so nothing may be left behind under that key.
	NewKey bool
	// Poll, if not 0, makes the request a long poll. After this long it returns the outcome
	// Waiting, in which Deadline is the earliest time at which the queue position expires without
	// another request, and Holder.Waiters is the length of the queue.
	//
	// The queue position, and a grant that arrives meanwhile, are kept for the client's next poll.
	// If there is none, the position expires with the grace period, and a grant at its deadline.
	Poll time.Duration
	// Placed, if not nil, is called when the request has joined the queue, before it waits. Most
	// requests succeed immediately and can skip preparing for a wait.
	Placed func()
	// Client may be nil. The service layer sets it.
	Client Client
}

// Client is the sender of a request.
type Client interface {
	// Wait is called when the request has joined the queue, and returns the context for the wait.
	Wait() context.Context
	// MayReceiveGrant reports whether the client is still connected and permitted to get its grant.
	// If not, the grant is returned undelivered, and the caller must not send it.
	MayReceiveGrant() bool
}

// MayRevoke reports whether the server may take back a grant of req whose response it has not
// started. It may if only this node knows the lock key. In a session it may not, because the holder
// of a session can look up its leases.
func (p *Policy) MayRevoke(req replication.Queued) bool { return p.NewKey && req.GetSession() == "" }

// NeedsDelivery reports whether the grant of req must be confirmed by a second log entry, once the
// node has seen that the client is still there (deliver.go).
func (p *Policy) NeedsDelivery(req replication.Queued) bool {
	acquire, isLock := req.(*command.Acquire)
	if !isLock {
		return true // only a delivered task claim counts as an attempt
	}
	if acquire.GetTtl() <= int64(locktable.MaxFirstTTL) {
		return false // if the client has gone, the lease expires soon anyway
	}

	// If such a request's client has gone, this node revokes the grant right after the commit.
	isRevocableAtOnce := acquire.GetWait() == 0 && p.MayRevoke(req)
	return !isRevocableAtOnce
}

// MayResume reports whether the client knows its lock key and will poll again. A closed connection
// or an unknown outcome then does not abandon its queue position right away.
func (p *Policy) MayResume() bool { return p.Poll > 0 && !p.NewKey }
