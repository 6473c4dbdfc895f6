package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/v1"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/service"
	"github.com/doubledutch-lock/doubledutch/internal/tracing"
)

// DefaultListen is where a server listens when nothing else is said: this machine only.
const DefaultListen = "127.0.0.1:7333"

// Config says how the door behaves.
type Config struct {
	// Backend is the member of the cluster; required.
	Backend Backend
	// APIKey, if set, must come with every request but those for health.
	APIKey string
	// ServerName is what the classic interface calls the server; empty: DoubleDutch/Version.
	ServerName string
	Version    string
	// AllowedHosts are names under which a server without an API key answers, in addition to localhost and loopback addresses. If others
	// can reach the server, it answers programs under any name, and browsers also under names that no other site can have.
	AllowedHosts []string
	// Listen is host:port; empty: DefaultListen. Port 0 takes a free one.
	Listen string
	// TLSCert and TLSKey are PEM files, both or none. They are read again when they change.
	TLSCert, TLSKey string
	// TLSClientCA is a PEM file with the authorities of client certificates, read again in the same way; empty: the server asks for no
	// certificates.
	TLSClientCA string
	// PeerCert, PeerKey and PeerCA are the PEM files of the peer port. The node uses them; the
	// server only monitors their expiry.
	PeerCert, PeerKey, PeerCA string
	// IssuerCA is a PEM file with authorities for the addresses of OpenID Connect issuers, in addition to those of the system.
	IssuerCA string
	// IssuerKeys is the file that keeps the keys of these issuers over a restart; empty: there is none.
	IssuerKeys string
	// AuditLog is the file of the audit log; empty: there is none.
	AuditLog string
	// Insecure allows to listen on the network without TLS and an API key. Tokens do as well as a key: see MayOpen.
	Insecure bool
	// MaxConnections and MaxConnectionsPerIP bound the open connections; 0: the defaults, negative: no bound. By default an
	// address may have as many as there are, until they become scarce. Loopback clients are exempt from the second.
	MaxConnections, MaxConnectionsPerIP int
	// Terraform switches on the interface for Terraform.
	Terraform bool
	// Ports are the doors with addresses of their own.
	Ports []Port
	// Logger must not be nil.
	Logger *slog.Logger
	// Metrics, if nil, is made by New.
	Metrics *Metrics
	// Tracer makes the spans of requests; nil: there are none.
	Tracer *tracing.Tracer
}

// New returns a server for c that does not listen yet, or one clear sentence why there can be none.
func New(c Config) (*Server, error) {
	if c.Backend == nil || c.Logger == nil {
		return nil, errors.New("server: Config needs a backend and a logger")
	}
	c = withDefaults(c)
	if (c.TLSCert == "") != (c.TLSKey == "") {
		return nil, errors.New("--tls-cert and --tls-key must be set together")
	}
	if c.TLSClientCA != "" && c.TLSCert == "" {
		return nil, errors.New("--tls-client-ca needs --tls-cert and --tls-key, because client certificates require TLS")
	}
	loopback, err := c.checkListen("--listen", c.Listen)
	if err != nil {
		return nil, err
	}
	exposed := appendExposed(nil, c.Listen)
	for _, p := range c.Ports {
		if _, err := c.checkListen("--"+p.Name+"-listen", p.Listen); err != nil {
			return nil, err
		}
		exposed = appendExposed(exposed, p.Listen)
	}
	s := &Server{config: c, log: c.Logger, name: c.ServerName, loopback: loopback, exposed: exposed, stats: c.Metrics, ended: make(chan struct{})}
	if c.TLSCert != "" {
		if s.cert, err = netutil.LoadCertificate(c.TLSCert, c.TLSKey, c.TLSClientCA, c.Logger); err != nil {
			return nil, fmt.Errorf("%s: %w", c.tlsFlags(), err)
		}
	}
	if s.issuers, err = oidc.New(oidc.Config{CA: c.IssuerCA, File: c.IssuerKeys, Log: c.Logger}); err != nil {
		return nil, fmt.Errorf("--issuer-ca: %w", err)
	}
	s.limiter = netutil.NewLimiter(c.MaxConnections, c.MaxConnectionsPerIP, s.stats)
	if err := s.openAudit(); err != nil {
		return nil, err
	}
	s.use(c.Backend)
	s.stats.watch(c.Backend)
	s.certs = newCertMonitor(&c)
	s.stats.registry.MustRegister(newAttentionGauges(s), s.certs)
	s.http = httpserver.NewServer(s.handler, s.cert, c.Logger)
	return s, nil
}

// use makes b answer the requests from now on.
func (s *Server) use(b Backend) {
	var trace func(*http.Request, string) (*http.Request, func(int))
	if t := s.config.Tracer; t != nil {
		b, trace = &tracedBackend{b, t}, t.Request
	}
	s.backend = b
	s.svc = service.New(b, s.stats.undelivered.Inc)
	s.svc.SetAPIKey(s.config.APIKey)
	s.svc.SetAudit(s.audit)
	s.svc.SetIssuers(s.issuers)
	s.v1 = v1.New(v1.Config{
		Service: s.svc, Backend: b, Log: s.log, Version: s.config.Version, Recent: s.stats.recent, Streams: streamMetrics{s.stats}, Stopped: s.stopping.Load,
	})
	s.handler = httpserver.New(httpserver.Config{
		Service: s.svc, Frontends: s.audited(s.frontends()), Metrics: s.stats.http, Log: s.log, Trace: trace,
		Site: httpserver.Site{Loopback: s.loopback, TLS: s.cert != nil, APIKey: s.svc.HasAPIKey(), Names: s.config.AllowedHosts},
	})
}

// tlsFlags names the flags whose files a Certificate reads.
func (c *Config) tlsFlags() string {
	if c.TLSClientCA != "" {
		return "--tls-cert, --tls-key, --tls-client-ca"
	}
	return "--tls-cert, --tls-key"
}

func withDefaults(c Config) Config {
	if c.Listen == "" {
		c.Listen = DefaultListen
	}
	if c.ServerName == "" {
		c.ServerName = "DoubleDutch/" + c.Version
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics()
	}
	if c.MaxConnections == 0 {
		c.MaxConnections = defaultMaxConnections
	}
	return c
}

// checkListen reports whether only this machine can reach the address that a flag gives, or refuses one that the server must not listen on.
func (c *Config) checkListen(flag, listen string) (loopback bool, err error) {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return false, fmt.Errorf("%s must be host:port, such as %s: %w", flag, DefaultListen, err)
	}
	if appendExposed(nil, listen) != nil && !c.Insecure && c.TLSCert == "" {
		return false, fmt.Errorf("refusing to listen on %s without TLS and an API key, because other hosts can reach it: set --tls-cert, --tls-key and --api-key, or pass --insecure if the network is trusted", listen)
	}
	return netutil.IsLoopback(host), nil
}

// appendExposed appends the address if others can reach it. A host name other than localhost counts as reachable.
func appendExposed(to []string, listen string) []string {
	if host, _, _ := net.SplitHostPort(listen); netutil.IsLoopback(host) {
		return to
	}
	return append(to, listen)
}

// MayOpen refuses to let the network in where there is neither an API key nor a token, unless Insecure allows it. It is called when the
// accesses are known, and before the first client can connect.
func (s *Server) MayOpen(known *locktable.AccessTokens) error {
	if len(s.exposed) == 0 || s.config.Insecure || s.svc.HasAPIKey() || known != nil && len(known.All) > 0 {
		return nil
	}
	return fmt.Errorf("refusing to listen on %s without an API key, because other hosts can reach it: set --api-key, create an access token first while the server listens on %s, or pass --insecure if the network is trusted",
		strings.Join(s.exposed, ", "), DefaultListen)
}

// How often an operator is reminded that the door stands open.
const warnInterval = time.Hour

// repeat calls f now and then at every interval, until the server shuts down.
func (s *Server) repeat(interval time.Duration, f func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		f()
		select {
		case <-tick.C:
		case <-s.ended:
			return
		}
	}
}

// warnInsecure logs the risk of the current configuration, if there is one.
func (s *Server) warnInsecure(risk string) {
	if risk != "" {
		s.log.Warn("listening on the network with --insecure", "address", strings.Join(s.exposed, ", "), "risk", risk)
	}
}

// risk is riskOf this server. Until the node knows whether there are tokens, the server lets nobody in without a key.
func (s *Server) risk() string {
	known := s.backend.AccessToken()
	return riskOf(s.cert != nil, s.svc.HasAPIKey() || known == nil || len(known.All) > 0)
}

// riskOf says what others on the network can do where TLS, or an API key and tokens, are missing.
func riskOf(tls, key bool) string {
	switch {
	case tls && key:
		return ""
	case key:
		return "without TLS, anyone who can read the traffic can steal the API key and the access tokens"
	case tls:
		return "without an API key, anyone who can reach this address can acquire and release locks"
	}
	return "without TLS and an API key, anyone who can reach this address can acquire and release locks"
}
