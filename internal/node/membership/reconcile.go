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
		return // Raft must not write to the log of a single server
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
	for _, server := range servers {
		actual := m.engine.AddressOf(server)
		if server.ID == m.cluster.ID() {
			actual = m.cluster.Address()
		}
		inUse := slices.ContainsFunc(servers, func(other raftutil.Server) bool { return other.Address == actual })
		if inUse || server.Suffrage != raftutil.Voter {
			continue
		}

		if err := m.updateVoter(server, actual); err != nil {
			m.logger.Warn("could not record a node's new address; retrying",
				"name", raftutil.NodeName(server.ID), "address", actual, "error", err)
		}
	}
}

func (m *Manager) promoteCaughtUp(streaks map[raftutil.ID]int) {
	for _, server := range m.engine.ConfiguredServers() {
		if server.Suffrage != raftutil.Nonvoter || !m.checkNonVoter(server) {
			delete(streaks, server.ID)
			continue
		}
		if streaks[server.ID]++; streaks[server.ID] < 2 {
			continue
		}

		if err := m.updateVoter(server, server.Address); err != nil {
			m.logger.Warn("could not promote a node to voter; retrying",
				"name", raftutil.NodeName(server.ID), "error", err)
			continue
		}
		m.logger.Info("node promoted to voter", "name", raftutil.NodeName(server.ID))
	}
}

var errMemberChanged = errors.New("the member was changed or removed concurrently")

// updateVoter makes server a voter at addr, provided that server is still in the configuration
// unchanged. Otherwise a member that an operator has just removed would be added again.
func (m *Manager) updateVoter(server raftutil.Server, addr raftutil.Address) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	if !slices.Contains(m.engine.ConfiguredServers(), server) {
		return errMemberChanged
	}
	return m.addVoter(server.ID, addr)
}

// checkNonVoter reports whether server has caught up. If server does not respond as a member, it is
// adopted again: it may have missed its adoption, or restarted before it received any log.
func (m *Manager) checkNonVoter(server raftutil.Server) (caughtUp bool) {
	status, err := m.probeMember(context.Background(), server, reconcileInterval)
	if err != nil && m.adopt(toMember(server)) == nil {
		m.logger.Info("notified the added node", "name", raftutil.NodeName(server.ID))
	}
	return err == nil && m.isCaughtUp(status)
}

// isCaughtUp reports whether the sender of status has applied nearly as much as this node.
func (m *Manager) isCaughtUp(status *command.HelloResponse) bool {
	return status.GetAppliedIndex() > 0 && status.GetAppliedIndex()+maxPromotionLag >= m.opts.FSM.AppliedIndex()
}
