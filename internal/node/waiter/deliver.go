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

// deliver commits that step if the grant in out needs it, and updates out. If it fails, the outcome
// is unknown, and a retry tells the client what became of its lock key. err is the request's error so
// far.
func (m *Manager) deliver(ctx context.Context, q replication.Queued, policy *Policy, out *locktable.Outcome, err error) error {
	if err != nil || out.Code != locktable.Granted {
		return err
	}
	c := m.deliveryOf(q, policy.ttl, out)
	if c == nil || (policy.Client != nil && !policy.Client.MayReceiveGrant()) {
		return nil
	}
	delivered, err := m.replicator.Propose(ctx, c)
	if err == nil && delivered.Code != locktable.Done && delivered.Code != locktable.Renewed {
		err = errLeaseEnded
	}
	if err != nil && ctx.Err() == nil { // the cause may promise that nothing has changed, but the grant was committed
		err = fmt.Errorf("%w: the grant could not be delivered: %s", nodeerr.ErrUnknown, err.Error())
	}
	if err != nil {
		if !policy.MayResume() {
			m.Abandon(q, *policy)
		}
		*out = locktable.Outcome{}
		return err
	}
	out.TTL, out.Deadline = delivered.TTL, delivered.Deadline
	if delivered.Code == locktable.Renewed { // the TTL counts from the renewal instead of the grant
		out.Now = delivered.Now
	}
	return nil
}

// deliveryOf returns the command that must precede the response to a grant, or nil. ttl is the TTL
// that the client asked for.
func (m *Manager) deliveryOf(q replication.Queued, ttl time.Duration, out *locktable.Outcome) *command.Command {
	claim, isTask := q.(*command.ClaimTask)
	hasDelivery := m.fsm.Level() >= command.VersionDelivery
	mayHaveWaited := q.GetWait() != 0 || out.Waited > 0
	hasShortenedTTL := out.TTL == locktable.MaxFirstTTL && ttl > out.TTL && mayHaveWaited // see prepare
	mayHaveFirstDeadline := out.TTL > locktable.MaxFirstTTL && out.Deadline.Sub(out.Now) <= locktable.MaxFirstTTL
	switch {
	case isTask && (hasShortenedTTL || !hasDelivery):
		return command.FromRenewTask(&command.RenewTask{Name: claim.GetName(), Key: q.GetKey(), Ttl: int64(ttl)})
	case hasShortenedTTL:
		renew := &command.Renew{Key: q.GetKey(), Ttl: int64(ttl)}
		if m.fsm.Level() >= command.VersionRenewRequestID {
			renew.RequestId = q.GetRequestId()
		}
		return command.FromRenew(renew)
	case hasDelivery && (isTask || mayHaveFirstDeadline):
		return command.FromDeliver(&command.Deliver{Key: q.GetKey()})
	}
	return nil
}
