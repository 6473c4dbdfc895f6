package waiter

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// This file delivers grants in a cluster that has not reached command.VersionDelivery, which is 8.
//
// Such a lock table has no Deliver, and gives every grant the TTL in its request. So the node
// limits the first deadline itself. If a client waits with a TTL of an hour, the node asks for a
// minute instead, and renews the lease for an hour before it responds.

// shortenTTL limits the TTL of a request that may wait to locktable.MaxFirstTTL.
func shortenTTL(req replication.Queued) {
	if req.GetWait() == 0 {
		return
	}
	switch req := req.(type) {
	case *command.Acquire:
		req.Ttl = min(req.GetTtl(), int64(locktable.MaxFirstTTL))
	case *command.ClaimTask:
		req.Ttl = min(req.GetTtl(), int64(locktable.MaxFirstTTL))
	}
}

// hasShortenedTTL reports whether the grant in outcome has a TTL from shortenTTL instead of ttl,
// which the client asked for. It goes by the outcome, because the grant may have been made to an
// earlier request with the same lock key, which may have waited even if req does not.
func hasShortenedTTL(req replication.Queued, ttl time.Duration, outcome *locktable.Outcome) bool {
	mayHaveWaited := req.GetWait() != 0 || outcome.Waited > 0
	return mayHaveWaited && outcome.TTL == locktable.MaxFirstTTL && ttl > outcome.TTL
}

// deliveryBeforeVersion8 returns the renewal that gives a grant the TTL that the client asked for.
// A task claim always gets one. For a lock whose TTL was not shortened, it returns nil.
func (m *Manager) deliveryBeforeVersion8(
	req replication.Queued,
	ttl time.Duration,
	outcome *locktable.Outcome,
) *command.Command {
	if claim, isTask := req.(*command.ClaimTask); isTask {
		return command.FromRenewTask(&command.RenewTask{Name: claim.GetName(), Key: req.GetKey(), Ttl: int64(ttl)})
	}
	if !hasShortenedTTL(req, ttl, outcome) {
		return nil
	}

	renew := &command.Renew{Key: req.GetKey(), Ttl: int64(ttl)}
	if m.fsm.Level() >= command.VersionRenewRequestID {
		renew.RequestId = req.GetRequestId() // keeps the node's right to revoke the grant
	}
	return command.FromRenew(renew)
}
