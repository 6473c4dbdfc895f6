package server

import (
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// connectionCapacity returns the use of the limit on connections, and false if there is no limit.
func (s *Server) connectionCapacity() (locktable.Capacity, bool) {
	if s.config.MaxConnections < 0 {
		return locktable.Capacity{}, false
	}
	return locktable.Capacity{
		Resource: diagnostics.ResourceConnections,
		Used:     uint64(s.limiter.Open()),
		Limit:    uint64(s.config.MaxConnections),
	}, true
}
