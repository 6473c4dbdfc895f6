package server

import (
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
)

const (
	// expiryWarning is how long before a certificate expires the server starts to warn.
	expiryWarning = 30 * 24 * time.Hour
	// expiryCheckInterval is how often the warning is repeated.
	expiryCheckInterval = 24 * time.Hour
)

// certFile is a PEM file whose expiry the server monitors.
type certFile struct {
	use  string // the value of the metric's label
	path string
	key  string // the file with the private key; empty for a CA bundle

	// notAfter is the earliest expiry among the certificates in use; zero until the file is read.
	notAfter time.Time
}

// load updates notAfter. If the files are unusable, it keeps the previous value, because the
// listeners also keep the previous certificate.
func (f *certFile) load() {
	certs, err := values.ReadCertificates(f.path)
	if err == nil && f.key != "" {
		_, err = values.ReadKeyPair(f.path, f.key)
	}
	if err == nil {
		f.notAfter = slices.MinFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
	}
}

// certMonitor reports when the certificates of the client port and the peer port, and the CAs,
// expire. It is a prometheus.Collector.
type certMonitor struct {
	desc *prometheus.Desc

	mu    sync.Mutex // guards files
	files []certFile
}

func newCertMonitor(c *Config) *certMonitor {
	m := &certMonitor{desc: desc("certificate_expiry_timestamp_seconds",
		"Unix time at which a TLS certificate or CA in use expires; the earliest, if its file contains several.", "use")}
	m.files = slices.DeleteFunc([]certFile{
		{use: "server", path: c.TLSCert, key: c.TLSKey},
		{use: "client_ca", path: c.TLSClientCA},
		{use: "issuer_ca", path: c.IssuerCA},
		{use: "peer", path: c.PeerCert, key: c.PeerKey},
		{use: "peer_ca", path: c.PeerCA},
	}, func(f certFile) bool { return f.path == "" })
	m.current()
	return m
}

// current rereads the files and returns those whose expiry is known.
func (m *certMonitor) current() (known []certFile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.files {
		f := &m.files[i]
		if f.load(); !f.notAfter.IsZero() {
			known = append(known, *f)
		}
	}
	return known
}

// expiries returns the certificates for the table of findings.
func (m *certMonitor) expiries() (all []diagnostics.Certificate) {
	for _, f := range m.current() {
		all = append(all, diagnostics.Certificate{Use: f.use, NotAfter: f.notAfter})
	}
	return all
}

// warn logs each certificate that has expired or is about to.
func (m *certMonitor) warn(log *slog.Logger) {
	for _, f := range m.current() {
		attrs := []any{"use", f.use, "file", f.path, "not_after", f.notAfter.UTC().Format(time.RFC3339)}
		switch left := time.Until(f.notAfter); {
		case left <= 0:
			log.Error("TLS certificate has expired", attrs...)
		case left < expiryWarning:
			log.Warn("TLS certificate expires soon", attrs...)
		}
	}
}

// Describe implements prometheus.Collector.
func (m *certMonitor) Describe(ch chan<- *prometheus.Desc) { ch <- m.desc }

// Collect implements prometheus.Collector.
func (m *certMonitor) Collect(ch chan<- prometheus.Metric) {
	for _, f := range m.current() {
		send(ch, m.desc, float64(f.notAfter.Unix()), f.use)
	}
}
