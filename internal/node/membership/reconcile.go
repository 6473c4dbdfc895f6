package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

const (
	reconcileInterval = 500 * time.Millisecond
	// A non-voter is promoted when it lags by at most this many entries in two consecutive checks.
	maxPromotionLag = 256
)

// Reconcile runs the periodic membership tasks until the node stops. On the leader, it raises the
// cluster version, records changed addresses, and promotes non-voters that have caught up.
func (m *Manager) Reconcile() {
	if m.cluster.IsSingleServer() {
		return
	}
	streaks := make(map[raftutil.ID]int) // consecutive checks in which a non-voter had caught up
	m.cluster.Every(reconcileInterval, func() {
		m.checkDisk()
		m.tryRaiseLevel()
		if !m.cluster.IsLeader() {
			clear(streaks)
			return
		}
		m.recordAddresses()
		m.promoteCaughtUp(streaks)
	})
}

// recordAddresses writes the actual addresses of voters to the log: this node's, if it has moved or
// started as a single server, and any overrides. Raft rejects an address that a member still has.
func (m *Manager) recordAddresses() {
	servers := m.engine.ConfiguredServers()
	for _, s := range servers {
		actual := m.engine.AddressOf(s)
		if s.ID == m.cluster.ID() {
			actual = m.cluster.Address()
		}
		inUse := slices.ContainsFunc(servers, func(other raftutil.Server) bool { return other.Address == actual })
		if inUse || s.Suffrage != raftutil.Voter {
			continue
		}
		if err := m.updateVoter(s, actual); err != nil {
			m.logger.Warn("could not record a node's new address; retrying",
				"name", raftutil.NodeName(s.ID), "address", actual, "error", err)
		}
	}
}

func (m *Manager) promoteCaughtUp(streaks map[raftutil.ID]int) {
	for _, s := range m.engine.ConfiguredServers() {
		if s.Suffrage != raftutil.Nonvoter || !m.checkNonVoter(s) {
			delete(streaks, s.ID)
			continue
		}
		if streaks[s.ID]++; streaks[s.ID] < 2 {
			continue
		}
		if err := m.updateVoter(s, s.Address); err != nil {
			m.logger.Warn("could not promote a node to voter; retrying", "name", raftutil.NodeName(s.ID), "error", err)
			continue
		}
		m.logger.Info("node promoted to voter", "name", raftutil.NodeName(s.ID))
	}
}

var errMemberChanged = errors.New("the member was changed or removed concurrently")

// updateVoter makes s a voter at addr, provided that s is still in the configuration unchanged.
// Otherwise a member that an operator has just removed would be added again.
func (m *Manager) updateVoter(s raftutil.Server, addr raftutil.Address) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	if !slices.Contains(m.engine.ConfiguredServers(), s) {
		return errMemberChanged
	}
	return m.addVoter(s.ID, addr)
}

// checkNonVoter reports whether s has caught up. If s does not respond as a member, it is adopted
// again: it may have missed its adoption, or restarted before it received any log.
func (m *Manager) checkNonVoter(s raftutil.Server) (caughtUp bool) {
	g, err := m.probeMember(context.Background(), s, reconcileInterval)
	if err != nil && m.adopt(toMember(s)) == nil {
		m.logger.Info("notified the added node", "name", raftutil.NodeName(s.ID))
	}
	return err == nil && m.isCaughtUp(g)
}

// isCaughtUp reports whether the sender of g has applied nearly as much as this node.
func (m *Manager) isCaughtUp(g *command.HelloResponse) bool {
	return g.GetAppliedIndex() > 0 && g.GetAppliedIndex()+maxPromotionLag >= m.opts.FSM.AppliedIndex()
}
