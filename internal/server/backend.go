package server

import (
	"github.com/doubledutch-lock/doubledutch/internal/frontend/v1"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Backend is what a server needs of a member of the cluster; *node.Node is one. Its methods are called from many goroutines at once.
type Backend interface {
	service.Backend
	v1.Backend
	// ClusterStats does not block.
	ClusterStats() node.ClusterStats
	// StopWaiting ends all waiting, now and from now on, with node.ErrStopping.
	StopWaiting()
}
