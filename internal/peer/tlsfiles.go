package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// TLSFiles holds the paths of three PEM files: the node's certificate chain, its private key, and
// the CA certificates that the cluster trusts. The files are reloaded when they change. If the new
// files are invalid, the old credentials stay in use.
type TLSFiles struct{ Cert, Key, CA string }

// credentials holds the loaded TLSFiles.
type credentials struct {
	files TLSFiles
	log   *slog.Logger

	mu      sync.Mutex // guards the fields below; held while the files are reloaded
	pair    *tls.Certificate
	roots   *x509.CertPool
	seen    stamps
	failing bool
	failed  stamps // the version of the files that last failed to load
	checked time.Time
}

// stamps identifies a version of the three files.
type stamps [3]struct {
	modified time.Time
	size     int64
}

func newCredentials(files TLSFiles, log *slog.Logger) (*credentials, error) {
	c := &credentials{files: files, log: log}
	s, err := c.stat()
	if err == nil {
		err = c.loadLocked(s)
	}
	if err != nil {
		return nil, fmt.Errorf("--cluster-cert, --cluster-key, --cluster-ca: %w", err)
	}
	return c, nil
}

// current returns this node's certificate and the trusted CAs, reloading them if necessary.
func (c *credentials) current() (*tls.Certificate, *x509.CertPool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.checked) >= certCheckEvery {
		c.checked = now
		c.refreshLocked()
	}
	return c.pair, c.roots
}

func (c *credentials) refreshLocked() {
	s, err := c.stat()
	if err == nil && s == c.seen {
		c.failing = false
		return
	}
	if err == nil {
		err = c.loadLocked(s)
	}
	switch {
	case err == nil:
		c.log.Info("reloaded the cluster certificates")
	case !c.failing || s != c.failed:
		c.log.Error("failed to reload the cluster certificates; keeping the previous ones", "error", err)
	}
	c.failing, c.failed = err != nil, s
}

// ReloadCertificates reloads the TLS files now, even if they appear unchanged. On error, the old
// credentials stay in use. Without TLS, it does nothing.
func (p *Peer) ReloadCertificates() error {
	if p.creds == nil {
		return nil
	}
	if err := p.creds.reload(); err != nil {
		return fmt.Errorf("--cluster-cert, --cluster-key, --cluster-ca: %w", err)
	}
	return nil
}

func (c *credentials) reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, err := c.stat()
	if err != nil {
		return err
	}
	return c.loadLocked(s)
}

func (c *credentials) loadLocked(s stamps) error {
	pair, err := values.ReadKeyPair(c.files.Cert, c.files.Key)
	if err != nil {
		return fmt.Errorf("load certificate: %w", err)
	}
	roots, err := values.ReadCertPool(c.files.CA)
	if err != nil {
		return fmt.Errorf("load CA: %w", err)
	}
	if len(roleNames(pair.Leaf)) == 0 {
		return errors.New("the certificate has no node role: " + roleHelp)
	}
	c.pair, c.roots, c.seen = &pair, roots, s
	return nil
}

func (c *credentials) stat() (stamps, error) {
	var s stamps
	for i, name := range []string{c.files.Cert, c.files.Key, c.files.CA} {
		info, err := os.Stat(name)
		if err != nil {
			return stamps{}, fmt.Errorf("check certificate files: %w", err)
		}
		s[i].modified, s[i].size = info.ModTime(), info.Size()
	}
	return s, nil
}
