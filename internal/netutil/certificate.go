package netutil

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Certificate is a server's TLS certificate and, optionally, the CAs of client certificates. It
// reloads their files when they change. If any file fails to load, the previous contents of all of
// them stay in use.
type Certificate struct {
	certFile, keyFile string
	clientCA          string // empty if clients are not asked for certificates
	log               *slog.Logger

	// mu guards the fields below. It is held while a few small files are read, at most once a
	// second.
	mu      sync.Mutex
	current *tls.Certificate
	clients *x509.CertPool
	loaded  fileStamps
	failed  fileStamps // the files' last state, if it failed to load
	checked time.Time
}

// certCheckEvery is the minimum interval between checks of the files.
const certCheckEvery = time.Second

// fileStamps identifies a version of the three files.
type fileStamps [3]struct {
	modified time.Time
	size     int64
}

// LoadCertificate reads a certificate and its private key from PEM files. If clientCA is not empty,
// it also reads the CAs that client certificates are verified against.
func LoadCertificate(certFile, keyFile, clientCA string, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, clientCA: clientCA, log: log}
	stamps, err := c.stamps()
	if err == nil {
		err = c.load(stamps)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Config returns a server configuration that presents the certificate and offers the given ALPN
// protocols. A client certificate is optional, but is verified if the client sends one.
func (c *Certificate) Config(protocols ...string) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.get, NextProtos: protocols}
	if c.clientCA == "" {
		return config
	}
	_, config.ClientCAs = c.fresh()
	config.ClientAuth = tls.VerifyClientCertIfGiven
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		_, now := c.fresh()
		if now == config.ClientCAs {
			return nil, nil
		}
		changed := config.Clone()
		changed.ClientCAs = now
		return changed, nil
	}
	return config
}

// get implements tls.Config.GetCertificate.
func (c *Certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	now, _ := c.fresh()
	return now, nil
}

// fresh returns the current certificate and client CAs, after reloading them if necessary.
func (c *Certificate) fresh() (*tls.Certificate, *x509.CertPool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.checked) >= certCheckEvery {
		c.checked = now
		c.refreshLocked()
	}
	return c.current, c.clients
}

func (c *Certificate) refreshLocked() {
	stamps, err := c.stamps()
	if err != nil {
		stamps = fileStamps{}
	}
	if err == nil && stamps == c.loaded {
		c.failed = stamps
		return
	}
	if err == nil {
		err = c.load(stamps)
	}
	if err == nil {
		c.log.Info("reloaded the TLS certificate")
		return
	}
	if stamps != c.failed {
		c.log.Error("failed to reload the TLS certificate; keeping the old one", "error", err)
	}
	c.failed = stamps
}

// Reload reads the files now, even if they appear unchanged. On error, the old certificate stays in
// use.
func (c *Certificate) Reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	stamps, err := c.stamps()
	if err != nil {
		return err
	}
	return c.load(stamps)
}

// load reads the files. The caller must hold mu, unless c is not shared yet.
func (c *Certificate) load(stamps fileStamps) error {
	pair, err := values.ReadKeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("load certificate: %w", err)
	}
	clients := c.clients
	if c.clientCA != "" {
		if clients, err = values.ReadCertPool(c.clientCA); err != nil {
			return fmt.Errorf("load client CAs: %w", err)
		}
	}
	c.current, c.clients, c.loaded, c.failed = &pair, clients, stamps, stamps
	return nil
}

func (c *Certificate) stamps() (fileStamps, error) {
	var f fileStamps
	for i, name := range []string{c.certFile, c.keyFile, c.clientCA} {
		if name == "" {
			continue
		}
		info, err := os.Stat(name)
		if err != nil {
			return f, fmt.Errorf("stat certificate: %w", err)
		}
		f[i].modified, f[i].size = info.ModTime(), info.Size()
	}
	return f, nil
}
