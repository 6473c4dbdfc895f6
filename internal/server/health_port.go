package server

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

// A probe opens a new connection. In a flood of connections, it would wait in the client port's
// backlog, where the server cannot tell it from the others. An orchestrator would then take every node
// out of service, although all of them are serving renewals. The health port has a backlog of its own.
//
// It uses no TLS, because its two routes need no credential and reveal nothing about any lock.

const (
	// The health port has its own connection limit, so that clients cannot use up its connections.
	maxHealthConnections = 32
	// A prober needs a few at a time, and no other address can take them all.
	maxHealthConnectionsPerIP = 8
	// healthTimeout is how long a probe has for its request, and for reading the response.
	healthTimeout = 5 * time.Second
)

// healthPort serves /healthz and /readyz. A nil port is disabled.
type healthPort struct {
	listener net.Listener
	http     *http.Server
}

// listenHealth opens the health port. It returns nil if the configuration has none.
func (s *Server) listenHealth() (*healthPort, error) {
	if s.config.HealthListen == "" {
		return nil, nil
	}
	ln, err := s.listen(s.config.HealthListen)
	if err != nil {
		return nil, fmt.Errorf("health: %w", err)
	}

	routes := http.NewServeMux()
	for _, route := range s.healthRoutes() {
		routes.Handle(route.Method+" "+route.Pattern, s.handler)
	}
	server := &http.Server{
		Handler:        routes,
		ReadTimeout:    healthTimeout,
		WriteTimeout:   healthTimeout,
		MaxHeaderBytes: httpserver.MaxHeader,
		ErrorLog:       slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	server.SetKeepAlivesEnabled(false)

	limiter := netutil.NewLimiter(maxHealthConnections, maxHealthConnectionsPerIP, uncounted{})
	return &healthPort{listener: limiter.Bound(ln, nil), http: server}, nil
}

// serve returns when the port is closed.
func (p *healthPort) serve() {
	if p != nil {
		_ = p.http.Serve(p.listener) // it retries temporary errors, and the probes report any other
	}
}

func (p *healthPort) close() {
	if p != nil {
		_ = p.http.Close()
		_ = p.listener.Close() // in case serve has not run
	}
}

// HealthAddr returns the address of the health port, or nil if it is not listening.
func (s *Server) HealthAddr() net.Addr {
	if port := s.health.Load(); port != nil {
		return port.listener.Addr()
	}
	return nil
}

// uncounted keeps probes out of the metrics, which compare the connections with --max-connections.
type uncounted struct{}

func (uncounted) Opened()      {}
func (uncounted) Closed()      {}
func (uncounted) Refused(bool) {}
