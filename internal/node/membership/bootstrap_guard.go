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

// A node that bootstraps a cluster cannot tell its first start from a start after all founders have
// lost their disks. In the second case it would grant the locks of its former cluster again. There
// are three defences (docs/adr/0009):
//
//  1. Once its cluster has members besides the founders, the node asks to be given --join.
//  2. Before it bootstraps with fewer than three founders, it waits for its former cluster to call.
//  3. If that call comes later, the node stops serving, provided that it is still provisional.
//
// A call is a Raft connection from an authenticated node of another cluster. Raft dials only the
// members in its configuration, so that cluster has a member at this node's address. Before the
// node has bootstrapped, a status request counts too: a member without a leader sends one every
// second, while its elections may have backed off for longer than the node waits.
//
// A node is provisional from when it bootstraps a cluster until that cluster has three voters. No
// other node is ever stopped: not one that was restored from a backup, not one that joined, and
// not one whose cluster would continue without it.
//
// The third defence also covers a first node whose data directory is rolled back to before its
// cluster grew, and which would lead itself for good. Its former cluster has its own cluster ID,
// which no other node can have if this node has never had another member.
//
// The second and third defence leave a conflict note in the data directory. The calls end when the
// operator removes the lost member, and a supervisor may restart the node with its old flags then.

const (
	// A cluster that can do without one member cannot be stopped by stopping its first node.
	establishedVoters = 3
	// How long a call from another cluster is reported.
	foreignCallMemory = time.Minute
	// A conflict note has the caller's name, and then this if the data directory was rolled back.
	rolledBackSuffix = " (same cluster ID)"
)

// bootstrapGuard is the state of the defences.
type bootstrapGuard struct {
	lastCall    atomic.Pointer[foreignCall] // nil if there was none
	called      chan struct{}               // signals a new lastCall or lostMember
	listening   atomic.Bool                 // listenForCluster is waiting
	joinIgnored atomic.Bool                 // the node at Config.Join is in another cluster
	alone       atomic.Bool                 // the node is provisional, and has never had another member
	lostMember  atomic.Pointer[string]      // the name of a node that has called it with its cluster ID, or nil
}

// wake signals a new call. It does not block.
func (g *bootstrapGuard) wake() {
	select {
	case g.called <- struct{}{}:
	default:
	}
}

type foreignCall struct {
	from cluster.Peer
	at   time.Time
}

// HandleForeignCall records that a node of another cluster has tried to connect. It does not block.
func (m *Manager) HandleForeignCall(from cluster.Peer, forRaft bool) {
	if !forRaft && !m.guard.listening.Load() {
		return // the address may only be left over in the caller's flags
	}
	m.guard.lastCall.Store(&foreignCall{from, time.Now()})
	m.guard.wake()
}

// CheckPeer returns an error if a node with this node's cluster ID proves that the data directory was
// rolled back. Being told that it is not a member would make that node exit. It does not block.
func (m *Manager) CheckPeer(other cluster.Peer) error {
	if !m.guard.alone.Load() || other.ServerID() == m.cluster.ID() {
		return nil
	}

	m.guard.lostMember.Store(&other.Name)
	m.guard.wake()
	return fmt.Errorf("the data directory of node %s is from before its cluster grew; see the server log of that node",
		m.opts.Store.Name())
}

// foreignCaller returns the name of a node of another cluster that has called recently, or "".
func (m *Manager) foreignCaller() string {
	call := m.guard.lastCall.Load()
	// A node that is joining gets calls from its new cluster before it knows the cluster ID.
	if call == nil || call.from.ClusterID == m.opts.Store.ClusterID() || time.Since(call.at) > foreignCallMemory {
		return ""
	}
	return call.from.Name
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

// listenTime is how long a running cluster may need to call a member that has come back: 3 s on a
// LAN. A connection attempt from before the node started takes up to 2 s to fail, and the caller
// tries again within a second, or within an election timeout.
func (m *Manager) listenTime() time.Duration { return 2*time.Second + m.electionTimeout*5/2 }

// listenForCluster returns nil if no cluster calls this node, which is provisional from then on.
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
	case <-m.guard.called:
		return m.recordConflict(m.guard.lastCall.Load().from.Name, false)
	case <-ctx.Done():
		return ctx.Err()
	case <-m.opts.Stop:
		return nodeerr.ErrStopping
	}
}

// Resume is the counterpart of Enter for a node that has a log. It returns an error if that is the
// log of a second cluster.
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

// conflictError says how to resolve the conflict that note describes.
func (m *Manager) conflictError(note string, bootstrapped bool) error {
	name := m.opts.Store.Name()
	reset := "restart this node"
	if path := m.opts.Store.NotePath(storage.Conflict); path != "" {
		reset = "delete " + path + " and " + reset
	}

	caller, rolledBack := strings.CutSuffix(note, rolledBackSuffix)
	if rolledBack {
		return fmt.Errorf("node %s no longer serves, because its data directory is an old copy: it is from before node %s joined the cluster; "+
			"remove this node through %s (doubledutch cluster remove %s), move this data directory aside, "+
			"and start this node with --join and the peer address of %s, without --cluster; "+
			"or, to discard everything since the copy was made, stop all other nodes; then %s",
			name, caller, caller, name, caller, reset)
	}

	problem, prepare, keep :=
		"has an empty data directory and will not bootstrap a second cluster", "", "bootstrap anyway"
	if bootstrapped {
		problem, prepare, keep =
			"has bootstrapped a second cluster and no longer serves", ", move this data directory aside,", "keep this node's data"
	}
	return fmt.Errorf("node %s %s: node %s of another cluster has a member at this address; "+
		"if that member's data directory still exists, mount it or pass it with --data-dir; "+
		"otherwise remove the member from that cluster (doubledutch cluster remove %s)%s and start this node with --join and the peer address of %s, without --cluster; "+
		"or, to %s, stop all nodes of the other cluster if it is obsolete, or remove its member at this address; then %s",
		name, problem, caller, name, prepare, caller, keep, reset)
}

// WatchBootstrap runs the first and the third defence. It returns nil when the node shuts down, and
// an error if the node must stop serving. The engine must be started.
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

		_, provisional := m.opts.Store.Note(storage.Provisional)
		if caller := m.foreignCaller(); caller != "" && provisional {
			return m.recordConflict(caller, true)
		}
		if caller := m.guard.lostMember.Load(); caller != nil {
			return m.recordConflict(*caller+rolledBackSuffix, true)
		}

		m.guard.joinIgnored.Store(m.isJoinIgnored())
		current := m.hazards()
		m.logNewHazards(logged, current)
		logged = current

		select {
		case <-ticker.C:
		case <-m.guard.called:
		case <-m.opts.Stop:
			return nil
		}
	}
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
	if m.guard.joinIgnored.Load() {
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
