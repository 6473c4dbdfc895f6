package server

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A Redis or MySQL client that has logged in may stay idle for ever, so one application's leak can
// use up all connections. This file shows whose they are, and lets a revocation free them.

// evictionInterval is how often evictRevoked runs.
const evictionInterval = 10 * time.Second

// evictRevoked closes the connections of revoked access tokens if connections are scarce, and leaves
// their locks to expire. At other times, and after a rotation or expiry, a connection stays open so
// that its client can log in again.
func (s *Server) evictRevoked() {
	if !s.limiter.IsScarce() {
		return
	}
	for _, conn := range s.portConns() {
		if s.svc.IsRevoked(conn.Caller()) {
			conn.Evict()
		}
	}
}

// portConns returns the open connections of all ports.
func (s *Server) portConns() []*service.Conn {
	s.mu.Lock()
	ports := s.ports
	s.mu.Unlock()

	var conns []*service.Conn
	for _, port := range ports {
		conns = append(conns, port.openConns()...)
	}
	return conns
}

func (p *openPort) openConns() []*service.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.conns))
}

var tokenConnections = desc("token_connections", "Number of open Redis and MySQL connections of an access token.", "token")

// connectionGauges reports the connections of each access token that has any. Those without an access
// token are reported under the empty name.
type connectionGauges struct{ server *Server }

// Describe implements prometheus.Collector.
func (connectionGauges) Describe(ch chan<- *prometheus.Desc) { ch <- tokenConnections }

// Collect implements prometheus.Collector.
func (g connectionGauges) Collect(ch chan<- prometheus.Metric) {
	counts := map[string]int{"": 0}
	for _, conn := range g.server.portConns() {
		counts[conn.Caller().TokenName()]++
	}
	for name, count := range counts {
		send(ch, tokenConnections, float64(count), name)
	}
}
