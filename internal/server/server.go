package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/v1"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Server wires the doors to their backend, and the clients to the doors. Its methods may be called from any goroutine; Listen, then Serve,
// once each.
type Server struct {
	backend  Backend
	svc      *service.Service
	v1       *v1.Frontend
	handler  *httpserver.Handler
	config   Config
	log      *slog.Logger
	name     string
	loopback bool
	exposed  []string             // addresses that others can reach
	cert     *netutil.Certificate // nil without TLS
	certs    *certMonitor
	issuers  *oidc.Issuers
	limiter  *netutil.Limiter
	http     *httpserver.Server
	ports    []*openPort // since Listen
	stats    *Metrics
	audit    *auditor

	stopping atomic.Bool
	endOnce  sync.Once
	ended    chan struct{} // closed when Shutdown begins

	mu       sync.Mutex // guards what follows
	listener net.Listener
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// Handler returns the door as a handler, for tests that bring their own server.
func (s *Server) Handler() *httpserver.Handler { return s.handler }

// Listen binds the address, and those of all ports. After it, Addr and PortAddr say which they are, and clients can connect; they are
// answered once Serve runs.
func (s *Server) Listen() error {
	ln, err := netutil.Listen(s.config.Listen)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listener = s.limiter.Bound(ln, s.rejectConn)
	if err := s.listenPorts(); err != nil {
		_ = s.listener.Close()
		return err
	}
	return nil
}

// Addr returns the address that Listen bound, or nil before.
func (s *Server) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener == nil {
		return nil
	}
	return s.listener.Addr()
}

// Serve answers requests until Shutdown, and then returns nil.
func (s *Server) Serve() error {
	s.mu.Lock()
	ln := s.listener
	s.mu.Unlock()
	if ln == nil {
		return errors.New("serve: Listen must be called first")
	}
	if len(s.exposed) > 0 {
		go s.repeat(warnInterval, func() { s.warnInsecure(s.risk()) })
	}
	go s.repeat(expiryCheckInterval, func() { s.certs.warn(s.log) })
	for _, p := range s.ports {
		go p.accept()
	}
	if err := s.http.Serve(ln); err != nil {
		return fmt.Errorf("serve: %w", err)
	}
	return nil
}

// Shutdown stops accepting, ends all waiting with 503 and Retry-After, and lets what is in flight finish. When ctx ends
// first, the connections that are left are cut and ctx's error is returned.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stopping.Store(true)
	s.endOnce.Do(func() { close(s.ended) })
	drained := make(chan error, 1)
	go func() { drained <- s.http.Shutdown(ctx) }()
	s.backend.StopWaiting()
	// After StopWaiting: otherwise the locks of ending connections would go to waiting clients, whose connections end as well.
	if err := errors.Join(s.shutdownPorts(ctx), <-drained); err != nil {
		s.http.Close()
		return fmt.Errorf("shutdown: %w", err)
	}
	return nil
}

// ReloadCertificate reads the certificate, its key and the authorities of client certificates now, even if the files seem unchanged. If
// they cannot be used, the old ones stay in use. Without TLS there is nothing to do.
func (s *Server) ReloadCertificate() error {
	if s.cert == nil {
		return nil
	}
	if err := s.cert.Reload(); err != nil {
		return fmt.Errorf("%s: %w", s.config.tlsFlags(), err)
	}
	return nil
}

// ChangeAPIKey replaces the API key; requests with the old one are refused from then on. A server that was started without one
// stays open to all, and one that was started with one never becomes so.
func (s *Server) ChangeAPIKey(key string) error {
	if !s.svc.HasAPIKey() || key == "" {
		return errors.New("adding or removing the API key requires a restart")
	}
	s.svc.SetAPIKey(key)
	return nil
}
