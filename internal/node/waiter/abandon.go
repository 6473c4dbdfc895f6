package waiter

import (
	"errors"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

const (
	// How long a long-polling client may take to return after its connection has closed. Most such
	// clients are dead, and other waiters are behind them. A client that got a response, or whose
	// node has failed, has the full grace period.
	disconnectGrace = 4 * time.Second
	// How often the node looks for clients that have not returned.
	reapInterval = 500 * time.Millisecond
	// How long an Abandon or Revoke command is retried while there is no leader.
	abandonTimeout = time.Minute
)

// Abandon gives up req, whose response has not been started and will not be. Its waiter leaves the
// queue at once, or after a few seconds if policy says that the client comes back. Its lease is
// revoked only if [Policy.MayRevoke]. Abandon has no effect if the client has meanwhile retried
// through any node.
//
// Abandon does not block. If no leader accepts it in time, or this node stops first, the lease or
// queue position lasts until its deadline.
func (m *Manager) Abandon(req replication.Queued, policy Policy) {
	switch {
	case policy.MayRevoke(req):
		m.proposeCleanup(command.FromRevoke(&command.Revoke{Key: req.GetKey(), RequestId: req.GetRequestId()}))
	case policy.MayResume():
		grace := min(m.fsm.WaiterGrace(), disconnectGrace)
		m.disconnected.add(req.GetKey(), departure{
			req.GetRequestId(),
			m.fsm.Now().Add(grace),
			time.Now().Add(grace),
		})
	default:
		m.removeWaiter(req.GetKey(), req.GetRequestId())
	}
}

// abandonIfUnknown gives up req if its outcome is unknown, unless its client will poll again. The
// command follows req in the log.
func (m *Manager) abandonIfUnknown(err error, req replication.Queued, policy *Policy) {
	if errors.Is(err, nodeerr.ErrUnknown) && !policy.MayResume() {
		m.Abandon(req, *policy)
	}
}

func (m *Manager) removeWaiter(key string, requestID uint64) {
	m.proposeCleanup(command.FromAbandon(&command.Abandon{Key: key, RequestId: requestID}))
}

func (m *Manager) proposeCleanup(cmd *command.Command) {
	if err := m.replicator.ProposeInBackground(cmd, abandonTimeout); err != nil {
		m.opts.Logger.Warn("could not revoke an undelivered grant or queue position; it will expire at its deadline",
			"error", err)
	}
}

// reapDisconnected removes the waiters whose clients have not returned in time.
func (m *Manager) reapDisconnected() {
	for key, requestID := range m.disconnected.takeDue(m.fsm.Now()) {
		m.removeWaiter(key, requestID)
	}
}

// disconnectedWaiters tracks the clients whose connection closed during a long poll.
type disconnectedWaiters struct {
	mu    sync.Mutex // guards byKey
	byKey map[string]departure
}

// departure is the last request with a lock key whose connection to this node closed.
type departure struct {
	requestID uint64
	// The client may return until both deadlines have passed. Cluster time stops while there is no
	// leader, when the client cannot return either. The local clock matters because this node's
	// table may lag.
	clusterDeadline locktable.Time
	localDeadline   time.Time
}

// add records a departure, unless a later request with the same lock key has already departed.
func (dw *disconnectedWaiters) add(key string, departed departure) {
	dw.mu.Lock()
	defer dw.mu.Unlock()
	if departed.requestID >= dw.byKey[key].requestID {
		dw.byKey[key] = departed
	}
}

// takeDue forgets the departures whose deadlines have passed, and returns their request IDs.
func (dw *disconnectedWaiters) takeDue(now locktable.Time) map[string]uint64 {
	dw.mu.Lock()
	defer dw.mu.Unlock()

	localNow, due := time.Now(), make(map[string]uint64)
	for key, departed := range dw.byKey {
		if departed.clusterDeadline <= now && !localNow.Before(departed.localDeadline) {
			due[key] = departed.requestID
			delete(dw.byKey, key)
		}
	}
	return due
}
