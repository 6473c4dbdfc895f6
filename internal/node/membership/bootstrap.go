package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

const (
	bootstrapRetryInterval = 200 * time.Millisecond
	bootstrapProbeTimeout  = 2 * time.Second
	// How often a node logs that it is still waiting for the other members, or still cannot join.
	bootstrapLogInterval = 10 * time.Second
)

// Enter makes a node without a log a member of a cluster, as its Config says. It returns the first
// Raft configuration if this node must write it, and nil if the leader will send it.
func (m *Manager) Enter(ctx context.Context) (*raftutil.Configuration, error) {
	if caller, ok := m.opts.Store.Note(storage.Conflict); ok && m.cluster.IsSingleServer() {
		return nil, m.conflictError(caller, false)
	}

	config, err := m.enter(ctx)
	if err != nil {
		return nil, err
	}
	if config != nil && len(config.Servers) < establishedVoters && !m.cluster.IsSingleServer() {
		err := m.listenForCluster(ctx)
		m.guard.alone.Store(err == nil && len(config.Servers) == 1)
		return config, err
	}

	// An earlier start with other flags may have left these notes.
	return config, errors.Join(m.opts.Store.RemoveNote(storage.Conflict), m.opts.Store.RemoveNote(storage.Provisional))
}

func (m *Manager) enter(ctx context.Context) (*raftutil.Configuration, error) {
	switch cfg := m.opts.Config; {
	case cfg == nil:
	case cfg.Join != "":
		return nil, m.join(ctx, cfg.Join)
	case cfg.Await:
		return nil, m.awaitAdoption(ctx)
	case len(cfg.Members) > 0:
		return m.bootstrap(ctx, cfg.Members)
	}
	return &raftutil.Configuration{Servers: []raftutil.Server{{ID: m.cluster.ID(), Address: m.cluster.Address()}}}, nil
}

// bootstrap forms a new cluster. The member whose name sorts first waits until all members are up
// and empty, and writes the first configuration. The others wait until a member lists them, and
// take its cluster ID.
//
// If a member already has a log that does not list this node, this node has lost its disk. It must
// not bootstrap a second cluster.
func (m *Manager) bootstrap(ctx context.Context, addrs map[string]string) (*raftutil.Configuration, error) {
	names, self := slices.Sorted(maps.Keys(addrs)), m.opts.Store.Name()
	if !slices.Contains(names, self) {
		return nil, fmt.Errorf("node %s is not among the members of the new cluster (%s); check --name and --cluster",
			self, strings.Join(names, ", "))
	}

	logTicker := time.NewTicker(bootstrapLogInterval)
	defer logTicker.Stop()
	for {
		var config raftutil.Configuration
		var missing, causes []string
		var clusterID string
		for _, name := range names {
			status, err := m.probeFounder(ctx, name, addrs[name])
			switch {
			case err != nil:
				missing, causes = append(missing, name), append(causes, name+": "+causeOf(err).Error())
			case status.GetName() != name:
				return nil, wrongNode(addrs[name], status, name)
			case status.GetMember() && !m.listsSelf(status):
				return nil, notAFounder(self, addrs[name], status)
			case status.GetMember():
				clusterID = status.GetClusterId()
			default:
				config.Servers = append(config.Servers, raftutil.Server{
					ID:      serverID(status),
					Address: raftutil.Address(addrs[name]),
				})
			}
		}

		if clusterID != "" {
			return nil, m.opts.Store.SetCluster(clusterID)
		}
		if names[0] == self && len(missing) == 0 {
			return &config, nil
		}

		select {
		case <-logTicker.C:
			m.logger.Warn("waiting for the other members of the new cluster",
				"missing", missing, "error", strings.Join(causes, "; "))
		case <-ctx.Done():
			return nil, fmt.Errorf("cluster bootstrap is still waiting for %v: %w", missing, ctx.Err())
		case <-m.opts.Stop:
			return nil, nodeerr.ErrStopping
		case <-time.After(bootstrapRetryInterval):
		}
	}
}

// probeFounder returns the status of a member of the new cluster.
func (m *Manager) probeFounder(ctx context.Context, name, addr string) (*command.HelloResponse, error) {
	if name == m.opts.Store.Name() {
		return m.Greeting(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, bootstrapProbeTimeout)
	defer cancel()
	return m.cluster.Hello(ctx, addr)
}

// notAFounder explains why the node self, whose data directory is empty, cannot bootstrap the
// running cluster that the node at addr has described in status.
func notAFounder(self, addr string, status *command.HelloResponse) error {
	if slices.ContainsFunc(status.GetMembers(), func(member *command.Member) bool { return member.GetName() == self }) {
		return fmt.Errorf("node %s is a member of a running cluster, but has lost its data; pass its original directory with --data-dir or, "+
			"if that is gone, remove it from the cluster (doubledutch cluster remove %s) and start it with --join %s instead of --cluster",
			self, self, addr)
	}
	return fmt.Errorf("the cluster is already running, and node %s is not a member; start it with --join %s instead of --cluster",
		self, addr)
}

// causeOf strips the classification from the error of a call to another node. To a client, every
// failed call means "no leader", but an operator needs to know why this one failed.
func causeOf(err error) error {
	classes := []error{nodeerr.ErrUnavailable, nodeerr.ErrUnknown, nodeerr.ErrNotDelivered, nodeerr.ErrRefusedByPeer}
	for {
		classified, ok := err.(interface{ Unwrap() []error })
		if !ok {
			return err
		}
		parts := classified.Unwrap()
		if len(parts) != 2 || !slices.Contains(classes, parts[0]) {
			return err
		}
		err = parts[1]
	}
}

func wrongNode(addr string, status *command.HelloResponse, want string) error {
	return nodeerr.Refusef("the node at %s is named %s, not %s", addr, status.GetName(), want)
}

// join asks a running cluster, through its member at addr, to add this node. It retries until it
// succeeds or is rejected.
func (m *Manager) join(ctx context.Context, addr string) error {
	var logged time.Time
	for {
		clusterID, err := m.requestJoin(ctx, addr)
		if err == nil {
			return m.opts.Store.SetCluster(clusterID)
		}
		if refused, ok := errors.AsType[*nodeerr.RefusedError](err); ok {
			return fmt.Errorf("the cluster rejected this node: %w", refused)
		}

		if time.Since(logged) >= bootstrapLogInterval {
			m.logger.Warn("could not join the cluster; retrying",
				"through", addr, "error", causeOf(err), "advice", joinAdvice(err))
			logged = time.Now()
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("could not join through %s (%w): %w", addr, causeOf(err), ctx.Err())
		case <-m.opts.Stop:
			return nodeerr.ErrStopping
		case <-time.After(bootstrapRetryInterval):
		}
	}
}

// joinAdvice says what to check after a failed attempt to join.
func joinAdvice(err error) string {
	switch {
	case errors.Is(err, nodeerr.ErrRefusedByPeer):
		return "check that --join names a peer port, and that both nodes have certificates from the same CA (doubledutch cluster certs)"
	case errors.Is(err, nodeerr.ErrNotDelivered):
		return "check that --join is the --cluster-listen address of a running member, and that this host can reach all members"
	}
	return "check that the cluster has a leader (doubledutch cluster status)"
}

// requestJoin finds the leader through the member at addr, and asks it to add this node or to
// update its address.
func (m *Manager) requestJoin(ctx context.Context, addr string) (clusterID string, err error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()

	status, err := m.cluster.Hello(ctx, addr)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(status.GetMembers(), func(member *command.Member) bool {
		return string(serverID(member)) == status.GetLeader()
	})
	if i < 0 {
		return "", fmt.Errorf("node %s has no leader", status.GetName())
	}

	self := m.cluster.Self()
	join := &command.Join{
		Member:     &command.Member{Name: self.Name, Instance: self.Instance, Address: string(m.cluster.Address())},
		LogVersion: m.opts.Schema.Version(),
	}
	req := &command.PeerRequest{Term: status.GetTerm(), Op: &command.PeerRequest_Join{Join: join}}
	resp, err := m.cluster.Call(ctx, status.GetMembers()[i].GetAddress(), req)
	return resp.GetJoin().GetClusterId(), err
}

// HandleJoin adds the requesting node as a non-voter, and returns the cluster ID. It is called on
// the leader.
func (m *Manager) HandleJoin(from cluster.Peer, join *command.Join) (clusterID string, err error) {
	member := join.GetMember()
	if err := m.addMember(member, join.GetLogVersion()); err != nil {
		return "", err
	}
	m.logger.Info("node joined the cluster",
		"name", member.GetName(), "address", member.GetAddress(), "asked_by", from.Name)
	return m.opts.Store.ClusterID(), nil
}
