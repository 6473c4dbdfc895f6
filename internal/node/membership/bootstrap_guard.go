package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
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
//	established  neither                       is only reported
//
// A node that is about to bootstrap a cluster of one or two first listens for a few seconds. It is
// then provisional, even across restarts, until its cluster has three voters. All other nodes are
// established, and are never stopped: one that has joined, one that was restored from a backup, and
// one whose cluster would continue without it.
//
// A provisional node that has never had another member is also "alone" (guard.alone). No other node
// can know its cluster ID. If one does, this node's data directory has been rolled back to before
// its cluster grew, and it would lead itself for good. It then stops serving too.
//
// A node that does not bootstrap, or stops serving, for one of these reasons writes the note
// storage.Conflict, which keeps it from starting again until an operator has acted.

const (
	// A cluster that can do without one member cannot be stopped by stopping its first node.
	establishedVoters = 3
	// How long a contact from another cluster is remembered.
	foreignContactMemory = time.Minute
	// A conflict note has the other node's name, and then this if the data directory was rolled back.
	rolledBackSuffix = " (same cluster ID)"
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

// founders returns the names of the nodes with which this node would bootstrap a cluster if none of
// them had a log. It returns nil if this node would join a cluster, or wait for another founder.
func (m *Manager) founders() []string {
	cfg, self := m.opts.Config, m.opts.Store.Name()
	if cfg == nil || cfg.Join != "" || cfg.Await {
		return nil
	}

	if len(cfg.Members) == 0 {
		return []string{self}
	}
	if names := slices.Sorted(maps.Keys(cfg.Members)); names[0] == self {
		return names
	}
	return nil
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

// recordConflict writes the conflict note, and returns the error that explains it.
func (m *Manager) recordConflict(note string, bootstrapped bool) error {
	return errors.Join(m.conflictError(note, bootstrapped), m.opts.Store.SetNote(storage.Conflict, note))
}

// conflictError says how to resolve the conflict that note describes. bootstrapped says whether
// this node has a log.
func (m *Manager) conflictError(note string, bootstrapped bool) error {
	self := m.opts.Store.Name()
	restart := "restart this node"
	if path := m.opts.Store.NotePath(storage.Conflict); path != "" {
		restart = "delete " + path + " and " + restart
	}

	other, rolledBack := strings.CutSuffix(note, rolledBackSuffix)
	switch {
	case rolledBack:
		return fmt.Errorf(rolledBackMessage, self, other, restart)
	case bootstrapped:
		return fmt.Errorf(secondClusterMessage, self, other, restart)
	}
	return fmt.Errorf(emptyDirectoryMessage, self, other, restart)
}

// The messages about a conflict. Their arguments are this node's name, the other node's name, and
// how to restart this node.
const (
	emptyDirectoryMessage = "node %[1]s has an empty data directory and will not bootstrap a second cluster: " +
		"node %[2]s of another cluster has a member at this address; " +
		"if that member's data directory still exists, mount it or pass it with --data-dir; " +
		"otherwise remove the member from that cluster (doubledutch cluster remove %[1]s) " +
		"and start this node with --join and the peer address of %[2]s, without --cluster; " +
		"or, to bootstrap anyway, stop all nodes of the other cluster if it is obsolete, " +
		"or remove its member at this address; then %[3]s"

	secondClusterMessage = "node %[1]s has bootstrapped a second cluster and no longer serves: " +
		"node %[2]s of another cluster has a member at this address; " +
		"if that member's data directory still exists, mount it or pass it with --data-dir; " +
		"otherwise remove the member from that cluster (doubledutch cluster remove %[1]s), move this data directory aside, " +
		"and start this node with --join and the peer address of %[2]s, without --cluster; " +
		"or, to keep this node's data, stop all nodes of the other cluster if it is obsolete, " +
		"or remove its member at this address; then %[3]s"

	rolledBackMessage = "node %[1]s no longer serves, because its data directory is an old copy: " +
		"it is from before node %[2]s joined the cluster; " +
		"remove this node through %[2]s (doubledutch cluster remove %[1]s), move this data directory aside, " +
		"and start this node with --join and the peer address of %[2]s, without --cluster; " +
		"or, to discard everything since the copy was made, stop all other nodes; then %[3]s"
)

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

// refreshHazards logs the hazards that are not among the earlier ones, and returns all current ones.
func (m *Manager) refreshHazards(earlier *command.Hazards) *command.Hazards {
	m.joinIgnored.Store(m.isJoinIgnored())
	current := m.hazards()
	m.logNewHazards(earlier, current)
	return current
}

// isJoinIgnored reports whether this node is a cluster of its own, although it was told to join
// another. That happens if it was once started without --join.
func (m *Manager) isJoinIgnored() bool {
	addr := m.opts.Config.Join
	if addr == "" || len(m.engine.Servers()) != 1 {
		return false
	}
	_, err := m.probe(raftutil.Address(addr), probeTimeout)
	return cluster.IsOtherCluster(err)
}

// hazards returns the problems that this node reports about itself.
func (m *Manager) hazards() *command.Hazards {
	hazards := &command.Hazards{
		ForeignCaller:  m.foreignCaller(),
		LostPath:       m.opts.Store.LostPath(),
		ShrunkFollower: m.engine.ShrunkFollower(),
	}
	if m.joinIgnored.Load() {
		hazards.IgnoredJoin = m.opts.Config.Join
	}
	hazards.MissingFlags = m.missingFlags()
	return hazards
}

// missingFlags returns the flags that this node needs if the founders could bootstrap a second
// cluster beside the other members, and otherwise "".
func (m *Manager) missingFlags() string {
	founders := m.founders()
	if founders == nil {
		return ""
	}
	for _, name := range founders {
		if _, isMember := m.cluster.Member(name); !isMember {
			return "" // a bootstrap would wait for this founder in vain
		}
	}

	for _, server := range m.engine.Servers() {
		if !slices.Contains(founders, raftutil.NodeName(server.ID)) {
			return fmt.Sprintf("--join %s --cluster-advertise %s", server.Address, m.cluster.Address())
		}
	}
	return ""
}

func (m *Manager) logNewHazards(before, now *command.Hazards) {
	if before.GetMissingFlags() == "" && now.GetMissingFlags() != "" {
		m.logger.Warn("this node would bootstrap a second cluster if it lost its data directory; add the flags, and remove --cluster",
			"flags", now.GetMissingFlags())
	}
	if before.GetForeignCaller() == "" && now.GetForeignCaller() != "" {
		m.logger.Error("another cluster has a member at this node's address; stop the nodes of the obsolete cluster",
			"caller", now.GetForeignCaller())
	}
	if before.GetIgnoredJoin() == "" && now.GetIgnoredJoin() != "" {
		m.logger.Error("this node is a cluster of its own and ignores --join", "join", now.GetIgnoredJoin(), "advice",
			"to replace the other cluster's data with this node's, as after a restore of the whole cluster, stop the other cluster's nodes, and start them with empty data directories and --join; "+
				"to keep the other cluster's data, move this node's data directory aside and restart it")
	}
}
