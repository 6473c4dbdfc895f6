package server

import (
	"github.com/doubledutch-lock/doubledutch/internal/frontend/v1"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Backend is the part of *node.Node that the server uses. It must be safe for concurrent use.
type Backend interface {
	service.Backend
	v1.Backend
	// ClusterStats does not block.
	ClusterStats() node.ClusterStats
	// HasBacklog reports whether commands are piling up for the Raft log. It does not block.
	HasBacklog() bool
	// StopWaiting fails all current and future waits with node.ErrStopping.
	StopWaiting()
}
