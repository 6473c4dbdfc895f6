package ddtest

import (
	"context"
	"errors"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// Hang blocks all traffic between clients and servers until Resume, like a frozen server or a
// network partition. Clients can still connect, but neither requests nor responses get through.
// Meanwhile the servers keep running: leases expire, and requests that have already arrived are
// executed.
func (s *Server) Hang() { s.gate.shut() }

// Resume ends Hang and delivers the traffic that was held back.
func (s *Server) Resume() { s.gate.open() }

// Kill stops node i (counting from 0) abruptly, like kill -9. Its connections break, and it accepts
// no new ones. Everything that it acknowledged is on its disk. Killing a stopped node does nothing.
func (s *Server) Kill(i int) { s.machines[i].kill() }

// Revive restarts a killed node from its disk, and returns when the node is serving. That requires
// a quorum, a majority of the nodes; without one, Revive fails the test.
func (s *Server) Revive(i int) {
	s.t.Helper()
	if s.machines[i].runningNode() != nil {
		return
	}
	if err := s.machines[i].boot(); err != nil {
		s.t.Fatalf("ddtest: node %d did not start: %v", i, err)
	}
}

// Restart kills all nodes and starts them again. Connections break, but nothing that was
// acknowledged is lost. Waiters keep their queue positions if they retry with their lock keys
// within 15 seconds.
func (s *Server) Restart() {
	s.t.Helper()
	for _, machine := range s.machines {
		machine.kill()
	}
	s.bootAll()
}

// Leader returns the index of the leader, counting from 0. It fails the test if there is no leader
// within 30 seconds.
func (s *Server) Leader() int {
	s.t.Helper()

	leader := -1
	s.poll("find the leader", func(context.Context, *node.Node) error {
		for i, machine := range s.machines {
			if n := machine.runningNode(); n != nil && n.Leads() {
				leader = i
				return nil
			}
		}
		return errors.New("the cluster has no leader")
	})
	return leader
}

// FailOver kills the leader, waits until a new leader is serving, and restarts the old one as a
// follower. It requires at least three nodes. Outside a synctest bubble it takes a second or two,
// during which no node serves requests.
func (s *Server) FailOver() {
	s.t.Helper()
	if len(s.machines) < 3 {
		s.t.Fatalf("ddtest: FailOver requires at least three nodes: ddtest.Start(t, ddtest.Nodes(3))")
	}

	oldLeader := s.Leader()
	s.Kill(oldLeader)
	s.Leader() // waits for the election
	s.read("fail over", func(*locktable.Table, locktable.Time) {})
	s.Revive(oldLeader)
}

// HandOver transfers the leadership to another node without breaking connections, as in a graceful
// restart. It requires at least three nodes.
func (s *Server) HandOver() {
	s.t.Helper()
	if len(s.machines) < 3 {
		s.t.Fatalf("ddtest: HandOver requires at least three nodes: ddtest.Start(t, ddtest.Nodes(3))")
	}

	oldLeader := s.Leader()
	s.poll("hand over", func(_ context.Context, n *node.Node) error {
		if s.Leader() != oldLeader {
			return nil
		}
		if err := n.Transfer(""); err != nil {
			return err
		}
		return errors.New("the same node is still the leader")
	})
}
