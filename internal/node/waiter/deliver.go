package waiter

import (
	"context"
	"errors"
	"fmt"
	"time"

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
	cmd := m.deliveryOf(req, policy.ttl, outcome)
	if cmd == nil || (policy.Client != nil && !policy.Client.MayReceiveGrant()) {
		return nil
	}

	delivered, err := m.replicator.Propose(ctx, cmd)
	if err == nil && delivered.Code != locktable.Done && delivered.Code != locktable.Renewed {
		err = errLeaseEnded
	}
	// The cause may promise that nothing has changed, but the grant was committed.
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: the grant could not be delivered: %s", nodeerr.ErrUnknown, err.Error())
	}
	if err != nil {
		if !policy.MayResume() {
			m.Abandon(req, *policy)
		}
		*outcome = locktable.Outcome{}
		return err
	}

	outcome.TTL, outcome.Deadline = delivered.TTL, delivered.Deadline
	if delivered.Code == locktable.Renewed { // the TTL counts from the renewal instead of the grant
		outcome.Now = delivered.Now
	}
	return nil
}

// deliveryOf returns the command that must precede the response to a grant, or nil. ttl is the TTL
// that the client asked for.
func (m *Manager) deliveryOf(req replication.Queued, ttl time.Duration, outcome *locktable.Outcome) *command.Command {
	claim, isTask := req.(*command.ClaimTask)
	hasDelivery := m.fsm.Level() >= command.VersionDelivery
	mayHaveWaited := req.GetWait() != 0 || outcome.Waited > 0
	hasShortenedTTL := outcome.TTL == locktable.MaxFirstTTL && ttl > outcome.TTL && mayHaveWaited // see prepare
	mayHaveFirstDeadline := outcome.TTL > locktable.MaxFirstTTL &&
		outcome.Deadline.Sub(outcome.Now) <= locktable.MaxFirstTTL

	switch {
	case isTask && (hasShortenedTTL || !hasDelivery):
		return command.FromRenewTask(&command.RenewTask{Name: claim.GetName(), Key: req.GetKey(), Ttl: int64(ttl)})
	case hasShortenedTTL:
		renew := &command.Renew{Key: req.GetKey(), Ttl: int64(ttl)}
		if m.fsm.Level() >= command.VersionRenewRequestID {
			renew.RequestId = req.GetRequestId()
		}
		return command.FromRenew(renew)
	case hasDelivery && (isTask || mayHaveFirstDeadline):
		return command.FromDeliver(&command.Deliver{Key: req.GetKey()})
	}
	return nil
}
