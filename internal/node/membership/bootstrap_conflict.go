package membership

import (
	"errors"
	"fmt"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// A conflict is the evidence that this node is, or would be, a second cluster (bootstrap_guard.go).
// It is kept as a note in the data directory, because the evidence does not last: the contacts end
// when the operator removes the lost member, and a supervisor may then restart the node with its
// old flags.
//
// With the note, a node starts only if it has no log, and either joins a cluster or bootstraps one
// of three or more. Enter then removes the note.

// A conflict note has the other node's name, and then this if the data directory was rolled back.
const rolledBackSuffix = " (same cluster ID)"

// recordConflict writes the conflict note, and returns the error that explains it.
func (m *Manager) recordConflict(note string, bootstrapped bool) error {
	return errors.Join(m.conflictError(note, bootstrapped), m.opts.Store.SetNote(storage.Conflict, note))
}

// conflictError says how to resolve the conflict that note describes. bootstrapped says whether
// this node has a log.
func (m *Manager) conflictError(note string, bootstrapped bool) error {
	self := m.opts.Store.Name()
	restart := "restart this node"
	if path := m.opts.Store.NotePath(storage.Conflict); path != "" {
		restart = "delete " + path + " and " + restart
	}

	other, rolledBack := strings.CutSuffix(note, rolledBackSuffix)
	switch {
	case rolledBack:
		return fmt.Errorf(rolledBackMessage, self, other, restart)
	case bootstrapped:
		return fmt.Errorf(secondClusterMessage, self, other, restart)
	}
	return fmt.Errorf(emptyDirectoryMessage, self, other, restart)
}

// The messages about a conflict. Their arguments are this node's name, the other node's name, and
// how to restart this node.
const (
	emptyDirectoryMessage = "node %[1]s has an empty data directory and will not bootstrap a second cluster: " +
		"node %[2]s of another cluster has a member at this address; " +
		"if that member's data directory still exists, mount it or pass it with --data-dir; " +
		"otherwise remove the member from that cluster (doubledutch cluster remove %[1]s) " +
		"and start this node with --join and the peer address of %[2]s, without --cluster; " +
		"or, to bootstrap anyway, stop all nodes of the other cluster if it is obsolete, " +
		"or remove its member at this address; then %[3]s"

	secondClusterMessage = "node %[1]s has bootstrapped a second cluster and no longer serves: " +
		"node %[2]s of another cluster has a member at this address; " +
		"if that member's data directory still exists, mount it or pass it with --data-dir; " +
		"otherwise remove the member from that cluster (doubledutch cluster remove %[1]s), move this data directory aside, " +
		"and start this node with --join and the peer address of %[2]s, without --cluster; " +
		"or, to keep this node's data, stop all nodes of the other cluster if it is obsolete, " +
		"or remove its member at this address; then %[3]s"

	rolledBackMessage = "node %[1]s no longer serves, because its data directory is an old copy: " +
		"it is from before node %[2]s joined the cluster; " +
		"remove this node through %[2]s (doubledutch cluster remove %[1]s), move this data directory aside, " +
		"and start this node with --join and the peer address of %[2]s, without --cluster; " +
		"or, to discard everything since the copy was made, stop all other nodes; then %[3]s"
)
