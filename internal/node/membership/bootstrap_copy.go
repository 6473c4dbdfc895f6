package membership

import (
	"fmt"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// A copy of a member's data directory, or a clone of its machine, has that member's server ID. It
// would be taken for the member at a new address, and both would vote under one ID.

// NoteCaller records who has asked for this node's status, for CheckNotACopy.
func (m *Manager) NoteCaller(from cluster.Peer) {
	if from.Instance == m.opts.Store.NodeID() {
		m.guard.calledBySelf.Store(true)
	}
}

// CheckNotACopy returns an error if the log has another address for this node, and another process
// responds there with this node's ID. The engine must be started.
func (m *Manager) CheckNotACopy() error {
	servers := m.engine.Servers()
	i := slices.IndexFunc(servers, func(s raftutil.Server) bool { return s.ID == m.cluster.ID() })
	if i < 0 || m.cluster.IsSingleServer() {
		return nil
	}
	recorded := servers[i].Address
	hadNoPeerPort := recorded == raftutil.Address(m.cluster.ID())
	if hadNoPeerPort || recorded == m.cluster.Address() || !m.respondsAt(m.cluster.ID(), recorded) {
		return nil
	}
	if m.guard.calledBySelf.Load() {
		return nil // the old address still leads to this process
	}
	return fmt.Errorf("the data directory is a copy of the directory of node %s, which is running at %s; "+
		"to add a node, start it with an empty data directory, its own --name and --join %s; "+
		"to move the node, stop it first and then copy its directory again", m.opts.Store.Name(), recorded, recorded)
}
