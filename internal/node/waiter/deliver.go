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

// A client may die before its grant, and so may its node. The lock table therefore gives the lease at
// most locktable.MaxFirstTTL, and does not count a task claim as an attempt, until a node to which
// the client is connected says that it is about to send the grant.

var errLeaseEnded = errors.New("its lease has ended")

// deliver commits the delivery of the grant in outcome, if it needs one, and updates outcome. If
// that fails, the error wraps ErrUnknown unless ctx is done, and a retry tells the client what
// became of its lock key. err is the request's error so far.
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
