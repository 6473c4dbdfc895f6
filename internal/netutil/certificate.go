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

// Certificate is a TLS certificate, perhaps with the authorities of client certificates. Their files are read again when they change. If one of
// them does not load, all that was in use stays so.
type Certificate struct {
	certFile, keyFile string
	clientCA          string // empty: clients are not asked for certificates
	log               *slog.Logger

	mu      sync.Mutex // guards what follows; held while a few small files are read, at most once a second
	current *tls.Certificate
	clients *x509.CertPool
	seen    fileStamps
	refused fileStamps // the last files that were looked at, if they did not load
	checked time.Time
}

// How long a look at the files holds.
const certCheckEvery = time.Second

// fileStamps tells two states of the files apart.
type fileStamps [3]struct {
	modified time.Time
	size     int64
}

// LoadCertificate reads a certificate and its key from PEM files, and the authorities whose client certificates are taken, unless clientCA is
// empty.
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

// Config returns the configuration of a server that shows the certificate and speaks the protocols, if any are named. A client may come without
// a certificate; one that it shows is verified.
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

// get is tls.Config.GetCertificate.
func (c *Certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	now, _ := c.fresh()
	return now, nil
}

// fresh returns what is in the files.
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
	if err == nil && stamps == c.seen {
		c.refused = stamps
		return
	}
	if err == nil {
		err = c.load(stamps)
	}
	if err == nil {
		c.log.Info("TLS certificate loaded anew")
		return
	}
	if stamps != c.refused {
		c.log.Error("the changed TLS certificate cannot be used; the old one stays", "error", err)
	}
	c.refused = stamps
}

// Reload reads the files now, whether they seem to have changed or not. If they cannot be used, the old certificate stays in use.
func (c *Certificate) Reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	stamps, err := c.stamps()
	if err != nil {
		return err
	}
	return c.load(stamps)
}

// load reads the files. It is called by LoadCertificate, or with mu held.
func (c *Certificate) load(stamps fileStamps) error {
	pair, err := values.ReadKeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("load certificate: %w", err)
	}
	clients := c.clients
	if c.clientCA != "" {
		if clients, err = values.ReadCertPool(c.clientCA); err != nil {
			return fmt.Errorf("load the authorities of client certificates: %w", err)
		}
	}
	c.current, c.clients, c.seen, c.refused = &pair, clients, stamps, stamps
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
			return f, fmt.Errorf("look at certificate: %w", err)
		}
		f[i].modified, f[i].size = info.ModTime(), info.Size()
	}
	return f, nil
}
