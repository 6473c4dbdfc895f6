package membership

import (
	"fmt"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// A copy of a member's data directory, or a clone of its machine, has that member's server ID. Both
// would vote under one ID, and each would lead a cluster in which it is the only voter. A starting
// node therefore looks for its original at the address that it advertises, and at the one in its log.
//
// It may reach itself there. Each process therefore has a random number, its incarnation, which it
// reports beside its server ID.

// CheckAdvertisedAddress returns an error if this node is a copy of the node at the address that it
// advertises. It is called before the engine is started, so that such a copy never votes.
func (m *Manager) CheckAdvertisedAddress() error { return m.checkNotACopyOf(m.cluster.Address()) }

// CheckRecordedAddress returns an error if the log has another address for this node, and this node
// is a copy of the node there. The engine must be started.
func (m *Manager) CheckRecordedAddress() error {
	servers := m.engine.Servers()
	i := slices.IndexFunc(servers, func(s raftutil.Server) bool { return s.ID == m.cluster.ID() })
	if i < 0 {
		return nil
	}

	recorded := servers[i].Address
	// A single server has no peer port, so its log has the server ID in place of an address.
	if hadNoPeerPort := recorded == raftutil.Address(m.cluster.ID()); hadNoPeerPort || recorded == m.cluster.Address() {
		return nil
	}
	return m.checkNotACopyOf(recorded)
}

// checkNotACopyOf returns an error if another process responds at addr with this node's ID. Silence
// proves nothing: a node may be unable to reach its own address.
func (m *Manager) checkNotACopyOf(addr raftutil.Address) error {
	// Connect as a node that wants to join does (CallOutsider), not as a member of a cluster (Call).
	// The original accepts such a connection even while it is starting. And if the node at addr is an
	// unrelated, empty one, a member's connection would make it conclude that it once belonged to this
	// cluster, so that it refuses to bootstrap (see bootstrap_guard.go).
	resp, err := m.cluster.CallOutsider(string(addr), cluster.HelloRequest())
	status := resp.GetHello()
	if isCopy := err == nil && serverID(status) == m.cluster.ID() &&
		status.GetIncarnation() != m.incarnation; !isCopy {
		return nil
	}

	return fmt.Errorf("the data directory is a copy of the directory of node %s, which is running at %s; "+
		"to add a node, start it with an empty data directory, its own --name and --join %s; "+
		"to move the node, stop it first and then copy its directory again", m.opts.Store.Name(), addr, addr)
}
