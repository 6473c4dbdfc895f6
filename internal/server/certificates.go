package server

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
)

// expiryCheckInterval is how often the warning about a certificate's expiry is repeated.
const expiryCheckInterval = 24 * time.Hour

// expiry is when the first of the certificates that were loaded from one file expires.
type expiry struct {
	diagnostics.Certificate
	path string
}

// certMonitor reports when the certificates of the client port and the peer port, and the CAs,
// expire. It inspects the certificates in use, not their files, which differ after a failed reload.
// It is a prometheus.Collector.
type certMonitor struct {
	expiry, validity *prometheus.Desc
	server           *Server
}

func newCertMonitor(s *Server) *certMonitor {
	return &certMonitor{
		server: s,
		expiry: desc("certificate_expiry_timestamp_seconds",
			"Unix time at which a TLS certificate or CA in use expires; the earliest, if its file contains several.", "use"),
		validity: desc("certificate_validity_seconds",
			"Length of the validity period of a TLS certificate or CA in use; of the first to expire, if its file contains several.", "use"),
	}
}

func (m *certMonitor) current() (all []expiry) {
	add := func(use, path string, certs []*x509.Certificate) {
		if len(certs) > 0 {
			first := slices.MinFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
			all = append(all, expiry{diagnostics.Certificate{
				Use:      use,
				NotAfter: first.NotAfter,
				Validity: first.NotAfter.Sub(first.NotBefore),
			}, path})
		}
	}

	server, cfg := m.server, &m.server.config
	if server.cert != nil {
		pair, cas := server.cert.InUse()
		add("server", cfg.TLSCert, chainOf(pair))
		add("client_ca", cfg.TLSClientCA, cas)
	}
	add("issuer_ca", cfg.IssuerCA, server.issuers.ExtraCAs())
	if cfg.PeerCertificates != nil {
		pair, cas := cfg.PeerCertificates()
		add("peer", cfg.PeerCert, chainOf(pair))
		add("peer_ca", cfg.PeerCA, cas)
	}
	return all
}

// chainOf returns the certificates of pair, which may be nil.
func chainOf(pair *tls.Certificate) (chain []*x509.Certificate) {
	if pair == nil {
		return nil
	}
	for _, der := range pair.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil { // only the leaf has to be valid to load
			chain = append(chain, cert)
		}
	}
	return chain
}

// expiries returns the certificates for the table of findings.
func (m *certMonitor) expiries() (all []diagnostics.Certificate) {
	for _, cert := range m.current() {
		all = append(all, cert.Certificate)
	}
	return all
}

// warn logs each certificate that has expired or is about to.
func (m *certMonitor) warn(log *slog.Logger) {
	for _, cert := range m.current() {
		attrs := []any{"use", cert.Use, "file", cert.path, "not_after", cert.NotAfter.UTC().Format(time.RFC3339)}
		switch now := time.Now(); {
		case !now.Before(cert.NotAfter):
			log.Error("TLS certificate has expired", attrs...)
		case cert.ExpiresSoon(now):
			log.Warn("TLS certificate expires soon", attrs...)
		}
	}
}

// Describe implements prometheus.Collector.
func (m *certMonitor) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.expiry
	ch <- m.validity
}

// Collect implements prometheus.Collector.
func (m *certMonitor) Collect(ch chan<- prometheus.Metric) {
	for _, cert := range m.current() {
		send(ch, m.expiry, float64(cert.NotAfter.Unix()), cert.Use)
		send(ch, m.validity, cert.Validity.Seconds(), cert.Use)
	}
}
