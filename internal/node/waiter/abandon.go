package waiter

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// A grant that its client may not know of would block the lock for a whole TTL. There are three
// cases:
//   - The client has gone, or the response cannot have arrived. The node revokes the grant at once.
//   - The client is long polling and may return with its lock key. The node revokes the grant if it
//     does not return in time.
//   - The node itself has failed. The grant expires early, because it has a short TTL until the
//     node confirms it.
//
// Queue positions end in the same ways, and also expire when their keepalives stop.

const (
	// How long a long-polling client may take to return after its connection has closed. Most such
	// clients are dead, and other waiters are behind them. A client that got a response, or whose
	// node has failed, has the full grace period.
	disconnectGrace = 4 * time.Second
	// How often the node looks for clients that have not returned.
	reapInterval = 500 * time.Millisecond
	// How long an Abandon command is retried while there is no leader.
	abandonTimeout = time.Minute
	// The maximum TTL of a grant to a waiter until its node confirms it. A queue position outlives
	// the waiter's node, so that the client can resume elsewhere. If the client does not, nothing
	// else would release the grant.
	unconfirmedTTL = time.Minute
)

// confirmGrant extends a grant from unconfirmedTTL to the TTL that the client asked for. err is the
// request's error so far.
func (m *Manager) confirmGrant(ctx context.Context, q replication.Queued, policy *Policy, out *locktable.Outcome, err error) error {
	if err != nil || out.Code != locktable.Granted || out.TTL != unconfirmedTTL || policy.ttl <= unconfirmedTTL {
		return err
	}
	renew := &command.Renew{Key: q.GetKey(), Ttl: int64(policy.ttl), RequestId: q.GetRequestId()}
	renewed, err := m.replicator.Propose(ctx, command.FromRenew(renew))
	if errors.Is(err, nodeerr.ErrNotYetSupported) { // older cluster versions lack the field
		renew.RequestId = 0
		renewed, err = m.replicator.Propose(ctx, command.FromRenew(renew))
	}
	if err != nil || renewed.Code != locktable.Renewed {
		m.Abandon(q, *policy)
		*out = renewed
		return err
	}
	out.TTL, out.Deadline, out.Now = renewed.TTL, renewed.Deadline, renewed.Now
	return nil
}

// Abandon revokes the grant or queue position of q, whose client has gone or cannot have received
// the response. That happens at once, or after a few seconds if policy says that the client comes
// back. It has no effect if the client has meanwhile retried through any node.
//
// Abandon does not block. If no leader accepts it in time, or this node stops first, the grant or
// position lasts until its deadline.
func (m *Manager) Abandon(q replication.Queued, policy Policy) {
	if policy.MayResume() {
		m.abandonLater(q, true)
	} else {
		m.abandonNow(q.GetKey(), q.GetRequestId())
	}
}

// abandonIfUnknown undoes whatever q may still achieve after its client was told that the outcome
// is unknown. The Abandon command follows q in the log.
func (m *Manager) abandonIfUnknown(err error, q replication.Queued, policy *Policy) {
	switch {
	case !errors.Is(err, nodeerr.ErrUnknown):
	case policy.MayResume():
		m.abandonLater(q, false)
	default:
		m.abandonNow(q.GetKey(), q.GetRequestId())
	}
}

func (m *Manager) abandonNow(key string, requestID uint64) {
	c := command.FromAbandon(&command.Abandon{Key: key, RequestId: requestID})
	if err := m.replicator.ProposeInBackground(c, abandonTimeout); err != nil {
		m.opts.Logger.Warn("could not revoke an undelivered grant or queue position; it will expire at its deadline", "error", err)
	}
}

// abandonLater abandons q unless its client returns in time. hungUp means that the client closed
// its connection, rather than getting a response that says how long its position is kept.
func (m *Manager) abandonLater(q replication.Queued, hungUp bool) {
	grace := m.fsm.WaiterGrace()
	if hungUp {
		grace = min(grace, disconnectGrace)
	}
	if key, ok := locktable.ParseKey(q.GetKey()); ok {
		m.disconnected.add(key, departure{q.GetRequestId(), m.fsm.Now().Add(grace), time.Now().Add(grace), hungUp})
	}
}

// reapDisconnected abandons the requests of clients that have not returned in time.
func (m *Manager) reapDisconnected() {
	due := m.disconnected.due(m.fsm.Now())
	if len(due) == 0 {
		return
	}
	var unclaimed map[locktable.Key]uint64
	grace := m.fsm.WaiterGrace()
	m.fsm.View(func(t *locktable.Table) { unclaimed = m.disconnected.takeUnclaimed(t, due, grace) })
	for key, requestID := range unclaimed {
		m.abandonNow(key.Reveal(), requestID)
	}
}

// disconnectedWaiters tracks the long-polling clients that are expected to return. The lock table
// would expire their queue positions by itself, but a grant would last for its whole TTL.
type disconnectedWaiters struct {
	mu    sync.Mutex // guards byKey
	byKey map[locktable.Key]departure
}

// departure is the last request with a lock key that ended on this node.
type departure struct {
	requestID uint64
	// The client may return until both deadlines have passed. Cluster time stops while there is no
	// leader, when the client cannot return either. The local clock matters because this node's
	// table may lag.
	clusterDeadline locktable.Time
	localDeadline   time.Time
	// The client closed its connection. Its queue position is abandoned too, and a recent grant
	// gets no extra time.
	hungUp bool
}

// add records d, unless a later request with the same lock key has already departed.
func (dw *disconnectedWaiters) add(key locktable.Key, d departure) {
	dw.mu.Lock()
	defer dw.mu.Unlock()
	if d.requestID >= dw.byKey[key].requestID {
		dw.byKey[key] = d
	}
}

// due returns the departures whose deadlines have passed. It is separate from takeUnclaimed so that
// the table is not locked during the scan.
func (dw *disconnectedWaiters) due(now locktable.Time) map[locktable.Key]departure {
	dw.mu.Lock()
	defer dw.mu.Unlock()
	localNow, due := time.Now(), make(map[locktable.Key]departure)
	for key, d := range dw.byKey {
		if d.clusterDeadline <= now && !localNow.Before(d.localDeadline) {
			due[key] = d
		}
	}
	return due
}

// takeUnclaimed forgets the due departures, and returns the request IDs of those that must be
// abandoned.
//
// A recent grant gets a grace period of its own. A delayed copy of this request may have displaced
// a later one, whose response promised the client more time.
func (dw *disconnectedWaiters) takeUnclaimed(t *locktable.Table, due map[locktable.Key]departure, grace time.Duration) map[locktable.Key]uint64 {
	dw.mu.Lock()
	defer dw.mu.Unlock()
	requestIDs := make(map[locktable.Key]uint64)
	for key, d := range due {
		if dw.byKey[key] != d {
			continue // the client has returned and departed again
		}
		info, known := t.Key(key)
		unclaimed := known && (info.Held || d.hungUp) && info.RequestID == d.requestID
		if unclaimed && !d.hungUp && info.Since.Add(grace) > t.Now() {
			continue
		}
		delete(dw.byKey, key)
		if unclaimed {
			requestIDs[key] = d.requestID
		}
	}
	return requestIDs
}
