package membership

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// A node that bootstraps a cluster cannot tell its first start from a start after it has lost its
// disk. For example, n1 is started without --join, and n2 and n3 join it. Later n1 loses its disk,
// and its supervisor restarts it with the same flags. It would bootstrap a second cluster, and
// grant the locks that n2 and n3 are granting too (docs/adr/0009).
//
// What gives the mistake away is that n2 and n3 still have a member at n1's address, and try to
// connect to it. Such an attempt, by an authenticated node of another cluster, is a "contact". Its
// effect depends on this node's state:
//
//	State        Recorded in                   A contact from another cluster
//	listening    guard.listening               keeps the node from bootstrapping
//	provisional  the note storage.Provisional  makes the node stop serving
//	established  neither                       is only reported (hazards.go)
//
// A node that is about to bootstrap a cluster of one or two first listens for a few seconds. It is
// then provisional, even across restarts, until its cluster has three voters. All other nodes are
// established, and are never stopped: one that has joined, one that was restored from a backup, and
// one whose cluster would continue without it.
//
// A provisional node that has never had another member is also "alone" (guard.alone). No other node
// can know its cluster ID. If one does, this node's data directory has been rolled back to before
// its cluster grew, and it would lead itself for good. It then stops serving too. Enter sets the
// flag when it bootstraps a cluster of one, and Resume derives it again after a restart. The node
// clears it just before it adds its first other member (change.go).
//
// A node that does not bootstrap, or stops serving, for one of these reasons writes the note
// storage.Conflict, which keeps it from starting again until an operator has acted
// (bootstrap_conflict.go).

const (
	// A cluster that can do without one member cannot be stopped by stopping its first node.
	establishedVoters = 3
	// How long a contact from another cluster is remembered.
	foreignContactMemory = time.Minute
)

// bootstrapGuard passes contacts from the transport's callbacks, which must not block, to the
// goroutine that acts on them: first listenForCluster, and later WatchBootstrap.
type bootstrapGuard struct {
	lastContact     atomic.Pointer[foreignContact] // nil if there was none
	contacted       chan struct{}                  // signals a new lastContact or forgottenMember
	listening       atomic.Bool                    // listenForCluster is waiting
	alone           atomic.Bool                    // the node is provisional, and has never had another member
	forgottenMember atomic.Pointer[string]         // a node that has connected with this cluster ID while alone was set, or nil
}

// wake signals a new contact. It does not block.
func (g *bootstrapGuard) wake() {
	select {
	case g.contacted <- struct{}{}:
	default:
	}
}

// foreignContact is an attempt to connect by a node of another cluster.
type foreignContact struct {
	from cluster.Peer
	at   time.Time
}

// HandleForeignContact records that a node of another cluster has tried to connect. It does not
// block.
//
// A connection for Raft always counts. Raft dials only the members in its configuration, so the
// other cluster has a member at this address. Any other connection proves less, because the address
// may only be left over in the other node's flags, and it counts only while this node is listening.
// It is needed then, because a member without a leader asks for this node's status every second,
// while its elections may have backed off for longer than this node listens.
func (m *Manager) HandleForeignContact(from cluster.Peer, forRaft bool) {
	if !forRaft && !m.guard.listening.Load() {
		return
	}
	m.guard.lastContact.Store(&foreignContact{from, time.Now()})
	m.guard.wake()
}

// CheckPeer is called for each connection with a node that has this node's cluster ID. If this node
// is alone, that proves a rollback, which CheckPeer records and returns as an error. The usual
// rejection, "not a member", would make the other node exit, although it is the one with the
// current data. CheckPeer does not block.
func (m *Manager) CheckPeer(other cluster.Peer) error {
	if !m.guard.alone.Load() || other.ServerID() == m.cluster.ID() {
		return nil
	}

	m.guard.forgottenMember.Store(&other.Name)
	m.guard.wake()
	return fmt.Errorf("the data directory of node %s is from before its cluster grew; see the server log of that node",
		m.opts.Store.Name())
}

// foreignCaller returns the name of the node that has made the last contact, or "" if there has
// been none within foreignContactMemory.
func (m *Manager) foreignCaller() string {
	contact := m.guard.lastContact.Load()
	if contact == nil {
		return ""
	}
	// A node that is joining is contacted by its new cluster before it knows the cluster ID.
	hasJoinedSince := contact.from.ClusterID == m.opts.Store.ClusterID()
	if hasJoinedSince || time.Since(contact.at) > foreignContactMemory {
		return ""
	}
	return contact.from.Name
}

// listenTime is how long a running cluster may need to contact a member that has come back: 3 s on
// a LAN. A connection attempt from before the node started takes up to 2 s to fail, and the other
// node tries again within a second, or within an election timeout.
func (m *Manager) listenTime() time.Duration { return 2*time.Second + m.electionTimeout*5/2 }

// listenForCluster waits for a contact before this node bootstraps a cluster. If there is none, it
// makes the node provisional and returns nil.
func (m *Manager) listenForCluster(ctx context.Context) error {
	if caller, ok := m.opts.Store.Note(storage.Conflict); ok {
		return m.conflictError(caller, false)
	}

	m.logger.Info("the data directory is empty; waiting for an existing cluster to call before bootstrapping a new one",
		"for", m.listenTime())
	m.guard.listening.Store(true)
	defer m.guard.listening.Store(false)
	select {
	case <-time.After(m.listenTime()):
		return m.opts.Store.SetNote(storage.Provisional, "")
	case <-m.guard.contacted:
		return m.recordConflict(m.guard.lastContact.Load().from.Name, false)
	case <-ctx.Done():
		return ctx.Err()
	case <-m.opts.Stop:
		return nodeerr.ErrStopping
	}
}

// Resume is the counterpart of Enter for a node that has a log. It returns an error if there is a
// conflict note, and otherwise finds out whether the node is alone.
func (m *Manager) Resume() error {
	if note, ok := m.opts.Store.Note(storage.Conflict); ok {
		return m.conflictError(note, true)
	}
	if _, provisional := m.opts.Store.Note(storage.Provisional); !provisional || m.cluster.IsSingleServer() {
		return nil
	}

	alone, err := m.engine.HasAlwaysBeenAlone()
	m.guard.alone.Store(alone)
	return err
}

// WatchBootstrap acts on contacts while the node serves, ends its provisional state, and logs its
// hazards. It returns nil when the node shuts down, and an error if the node must stop serving. The
// engine must be started.
func (m *Manager) WatchBootstrap() error {
	if m.cluster.IsSingleServer() {
		return nil
	}

	ticker := time.NewTicker(monitorInterval)
	defer ticker.Stop()
	logged := &command.Hazards{}
	for {
		if len(m.votersExcept("")) >= establishedVoters {
			_ = m.opts.Store.RemoveNote(storage.Provisional) // the store reports its own failures
		}
		if err := m.checkContacts(); err != nil {
			return err
		}
		logged = m.refreshHazards(logged)

		select {
		case <-ticker.C:
		case <-m.guard.contacted:
		case <-m.opts.Stop:
			return nil
		}
	}
}

// checkContacts records a conflict and returns its error if this node must stop serving.
func (m *Manager) checkContacts() error {
	_, provisional := m.opts.Store.Note(storage.Provisional)
	if other := m.foreignCaller(); other != "" && provisional {
		return m.recordConflict(other, true)
	}
	if other := m.guard.forgottenMember.Load(); other != nil {
		return m.recordConflict(*other+rolledBackSuffix, true)
	}
	return nil
}
