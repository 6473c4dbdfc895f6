package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A node serves only at the newest cluster version or the one before it (command.PreviousVersion).
// The version is lower in two cases, in which the leader raises it before any node serves:
//
//   - The cluster is new, and every log starts at version 1. The leader waits until all members
//     respond, and raises the version as far as they allow. If it settled for less, the first grants
//     would lack the newest version's guarantees.
//   - The data is from an older release. The leader needs only a quorum, because all nodes have been
//     stopped for the upgrade, and one of them may not come back. Unless all members respond, it
//     raises the version to command.PreviousVersion, and no further.

// How often a starting node asks the members again while the cluster version is too low.
const startProbeInterval = 100 * time.Millisecond

// awaitServingLevel returns when the cluster version is high enough to serve, or with an error if a
// member keeps it too low. The node must have caught up.
func (m *Manager) awaitServingLevel(ctx context.Context) error {
	lowest := m.opts.Schema.ServesFrom()
	logged := time.Now()
	for {
		applied := m.opts.FSM.AppliedIndex()
		if m.opts.FSM.Level() >= lowest {
			return nil
		}

		_, term, leads := m.cluster.LeaderTime()
		members := m.probeMembers(ctx)
		if err := m.checkMembersAllow(members, lowest); err != nil {
			return err
		}

		level, missing := commonLevel(members)
		switch {
		case len(missing) > 0 && m.isNewCluster():
			if time.Since(logged) >= bootstrapLogInterval {
				m.logger.Warn("waiting for the other members of the new cluster", "missing", missing)
				logged = time.Now()
			}
		case leads && quorumHasResponded(members):
			m.tryCommitLevel(ctx, members, max(level, lowest), term)
		}

		nextProbe, cancel := context.WithTimeout(ctx, startProbeInterval)
		_ = m.opts.FSM.AwaitApplied(nextProbe, applied+1) // that entry may raise the version
		cancel()
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("the cluster version is still below %d: %w", lowest, err)
		}
	}
}

// checkMembersAllow returns an error if a member that has responded keeps the cluster version below
// lowest.
func (m *Manager) checkMembersAllow(members []Status, lowest uint32) error {
	for _, member := range members {
		if member.Reachable && member.Knows < lowest {
			return fmt.Errorf("node %s runs an older release, which supports only cluster version %d, but this release needs at least %d; "+
				"stop all nodes first, and then start all of them with this release; "+
				"until then, the older release can still run this node's data directory",
				member.Name, member.Knows, lowest)
		}
	}

	for _, member := range members {
		if member.Reachable && member.allowedLevel() < lowest {
			return fmt.Errorf("node %s holds the cluster version at %d, but this release needs at least %d; "+
				"raise or remove DOUBLEDUTCH_MAX_CLUSTER_VERSION or --max-cluster-version on all nodes",
				member.Name, member.MaxLevel, lowest)
		}
	}
	return nil
}

// commonLevel returns the highest cluster version that all members support and allow, and the names
// of those that have not responded. If there is any, the version is 0.
func commonLevel(members []Status) (level uint32, missing []string) {
	for i, member := range members {
		if i == 0 || member.allowedLevel() < level {
			level = member.allowedLevel()
		}
		if !member.Reachable {
			missing = append(missing, member.Name)
		}
	}
	return level, missing
}

// quorumHasResponded reports whether a majority of the voters has told its version. Leading is no proof
// of that, because a node of an older release may have voted, and then missed one probe.
func quorumHasResponded(members []Status) bool {
	var voters, responded int
	for _, member := range members {
		if member.Voter {
			voters++
			if member.Reachable {
				responded++
			}
		}
	}
	return responded > voters/2
}

func (m *Manager) tryCommitLevel(ctx context.Context, asked []Status, level uint32, term uint64) {
	ctx, cancel := context.WithTimeout(ctx, raiseTimeout)
	defer cancel()
	if err := m.commitLevel(ctx, asked, level, term); err != nil {
		m.logger.Warn("could not raise the cluster version; retrying", "error", err)
	}
}

// isNewCluster reports whether the cluster has neither raised its version nor granted a lock.
func (m *Manager) isNewCluster() (isNew bool) {
	m.opts.FSM.View(func(table *locktable.Table) {
		isNew = table.Level() == command.FirstVersion && table.Stats().LastToken == 0
	})
	return isNew
}
