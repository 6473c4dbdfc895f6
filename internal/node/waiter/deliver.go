package waiter

import (
	"context"
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// A client may die while it waits, and so may its node. If its grant had the full TTL, perhaps an
// hour, the lock would be blocked for that long. The lock table therefore treats a grant as
// provisional until it is delivered, which means that the client's node has said, in a Deliver
// command, that the client is still connected and is about to get the response. Until then, a lease
// ends after at most locktable.MaxFirstTTL, and a task claim does not count as an attempt.
//
// For example, a waiter that has asked for a TTL of an hour is granted the lock at 12:00. Its first
// deadline is 12:01. If the client is still there, its node commits a Deliver, which moves the
// deadline to 13:00, and only then responds. A lease with a TTL of 30 s needs no such command.

var errLeaseEnded = errors.New("its lease has ended")

// deliver is the last step of every request, and returns the request's error. err is the error so
// far. Unless that is nil and outcome is a grant, there is nothing to do.
//
// If the grant needs a delivery, deliver commits it, and puts the new deadline into outcome. If
// that fails, it clears outcome. The error then wraps ErrUnknown unless ctx is done, and a retry
// tells the client what became of its lock key.
//
// If the client may no longer receive its grant, deliver leaves the grant undelivered and returns
// nil. The caller knows that from its own [Client], and must not send the grant.
func (m *Manager) deliver(
	ctx context.Context,
	req replication.Queued,
	policy *Policy,
	outcome *locktable.Outcome,
	err error,
) error {
	if err != nil || outcome.Code != locktable.Granted {
		return err
	}
	cmd := deliveryOf(req, outcome)
	if cmd == nil || (policy.Client != nil && !policy.Client.MayReceiveGrant()) {
		return nil
	}

	delivered, err := m.replicator.Propose(ctx, cmd)
	if err == nil && delivered.Code != locktable.Done {
		err = errLeaseEnded
	}
	if err != nil {
		if ctx.Err() == nil {
			// The cause is not wrapped: it may promise that nothing has changed, but the grant was
			// committed.
			err = fmt.Errorf("%w: the grant could not be delivered: %s", nodeerr.ErrUnknown, err.Error())
		}
		if !policy.MayResume() {
			m.Abandon(req, *policy)
		}
		*outcome = locktable.Outcome{}
		return err
	}

	outcome.TTL = delivered.TTL
	outcome.Deadline = delivered.Deadline
	return nil
}

// deliveryOf returns the command that must precede the response to a grant, or nil.
func deliveryOf(req replication.Queued, outcome *locktable.Outcome) *command.Command {
	// The outcome does not say whether its deadline is a first one. A long lease that is merely
	// near its end looks the same, and a Deliver does it no harm.
	mayHaveFirstDeadline := outcome.TTL > locktable.MaxFirstTTL &&
		outcome.Deadline.Sub(outcome.Now) <= locktable.MaxFirstTTL
	_, isTask := req.(*command.ClaimTask)
	if isTask || mayHaveFirstDeadline {
		return command.FromDeliver(&command.Deliver{Key: req.GetKey()})
	}
	return nil
}
