package membership

import (
	"context"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// A node can also be added from the cluster's side. It starts without knowing any member and waits.
// The leader adds it to the configuration, and then adopts it by sending it the cluster ID.

// adoption passes a cluster ID to the waiting node's startup goroutine.
type adoption struct {
	clusterID string
	stored    chan error // receives one value
}

// awaitAdoption blocks until the leader of a cluster has adopted this node.
func (m *Manager) awaitAdoption(ctx context.Context) error {
	m.logger.Info("waiting to be added to a cluster (doubledutch cluster add)",
		"name", m.opts.Store.Name(), "address", string(m.cluster.Address()))
	m.awaitingAdd.Store(true)
	defer m.awaitingAdd.Store(false)

	select {
	case offer := <-m.adoptions:
		err := m.opts.Store.SetCluster(offer.clusterID)
		offer.stored <- err
		return err
	case <-ctx.Done():
		return fmt.Errorf("no cluster has added this node: %w", ctx.Err())
	case <-m.opts.Stop:
		return nodeerr.ErrStopping
	}
}

// HandleAdopt makes a waiting node a member of the sender's cluster.
func (m *Manager) HandleAdopt(ctx context.Context, from cluster.Peer, req *command.Adopt) error {
	switch {
	case !m.awaitingAdd.Load():
		return notWaiting(m.opts.Store.Name())
	case serverID(req) != m.cluster.ID():
		return nodeerr.Refusef("the request is for node %s, but this is node %s", serverID(req), m.cluster.ID())
	case from.ClusterID == "" || from.ClusterID != req.GetClusterId():
		return nodeerr.Refusef("only a member of a cluster can add a node to it")
	}

	offer := adoption{clusterID: req.GetClusterId(), stored: make(chan error, 1)}
	select {
	case m.adoptions <- offer:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := <-offer.stored; err != nil {
		return nodeerr.Refusef("%v", err)
	}
	return nil
}

func notWaiting(name string) error {
	return nodeerr.Refusef("node %s is not waiting to be added; start it with an empty data directory and --join wait",
		name)
}

// add adds the node that waits at addr. It is called on the leader. If it returns nil, the node is
// a member; should the adoption fail, Reconcile retries it.
func (m *Manager) add(name, addr string) error {
	if err := storage.CheckName(name); err != nil {
		return nodeerr.Refusef("%v", err)
	}

	resp, err := m.cluster.CallOutsider(addr, cluster.HelloRequest())
	if err != nil {
		return nodeerr.Refusef("no node responds at %s (%v); start it with --name %s and --join wait, then add it",
			addr, err, name)
	}
	status := resp.GetHello()
	switch {
	case status.GetName() != name:
		return wrongNode(addr, status, name)
	case !status.GetWaiting() && m.cluster.HasMember(serverID(status)):
		return nil // already added
	case !status.GetWaiting():
		return notWaiting(name)
	}

	member := &command.Member{Name: name, Instance: status.GetInstance(), Address: addr}
	if err := m.addMember(member, status.GetLogVersion()); err != nil {
		return err
	}
	m.logger.Info("node added to the cluster", "name", name, "address", addr)

	if err := m.adopt(member); err != nil {
		m.logger.Warn("could not notify the added node; retrying", "name", name, "error", err)
	}
	return nil
}

// adopt sends the cluster ID to a node that has been added.
func (m *Manager) adopt(member *command.Member) error {
	req := &command.Adopt{ClusterId: m.opts.Store.ClusterID(), Name: member.GetName(), Instance: member.GetInstance()}
	_, err := m.cluster.CallOutsider(member.GetAddress(),
		&command.PeerRequest{Op: &command.PeerRequest_Adopt{Adopt: req}})
	return err
}
