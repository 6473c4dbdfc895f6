package membership

import (
	"fmt"
	"maps"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// A hazard is a risk that a node knows of, but that does not justify stopping it. For example, its
// flags would make it bootstrap a second cluster if it lost its disk. The node includes its hazards
// in its status, from which they become findings. Those that concern a second cluster are also
// logged when they appear.

// refreshHazards logs the hazards that are not in earlier, and returns all current ones.
func (m *Manager) refreshHazards(earlier *command.Hazards) *command.Hazards {
	m.joinIgnored.Store(m.isJoinIgnored())
	current := m.hazards()
	m.logNewHazards(earlier, current)
	return current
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
