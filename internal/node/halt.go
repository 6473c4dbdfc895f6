package node

import (
	"errors"
	"fmt"
)

// A cluster member may look for the other members for any length of time. Its client ports are open
// meanwhile, except for the first few seconds after a restart.
var errStarting = errors.New("this node is starting and has not found a leader yet")

// The full explanation names nodes and files, so it is only in the server log.
var errSecondCluster = errors.New("this node has stopped because it may have bootstrapped a second cluster; " +
	"its data is intact, and its server log explains how to keep it, or to rejoin the first cluster with --join")

// notOpenReason says why a node that is not open rejects requests.
func (n *Node) notOpenReason() error {
	if n.halted.Load() {
		return errSecondCluster
	}
	return errStarting
}

// errNotOpen is the error of a request to a node that is not open.
func (n *Node) errNotOpen() error { return fmt.Errorf("%w: %w", ErrUnavailable, n.notOpenReason()) }

// haltOnConflict closes an open node if it turns out to have bootstrapped a second cluster. The
// process keeps running, so that the readiness probe gives the reason.
func (n *Node) haltOnConflict() {
	err := n.parts.Membership.WatchBootstrap()
	if err == nil {
		return
	}

	n.halted.Store(true)
	n.open.Store(false)
	n.config.Logger.Error("stopped serving because this node has bootstrapped a second cluster", "error", err)
	go func() { _ = n.Close() }() // Close waits for this goroutine, and returns its error to the owner too
}
