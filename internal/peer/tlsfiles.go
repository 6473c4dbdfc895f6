package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// TLSFiles holds the paths of three PEM files: the node's certificate chain, its private key, and
// the CA certificates that the cluster trusts. The files are reloaded when they change. If the new
// files are invalid, the old credentials stay in use.
type TLSFiles struct{ Cert, Key, CA string }

// credentials holds the contents of TLSFiles, and keeps them up to date.
type credentials struct{ files *values.Reloader[keyMaterial] }

type keyMaterial struct {
	pair  *tls.Certificate
	roots *x509.CertPool
}

func newCredentials(f TLSFiles, log *slog.Logger) (*credentials, error) {
	files, err := values.NewReloader(f.load, func(err error) {
		if err != nil {
			log.Error("failed to reload the cluster certificates; keeping the previous ones", "error", err)
			return
		}
		log.Info("reloaded the cluster certificates")
	}, f.Cert, f.Key, f.CA)
	if err != nil {
		return nil, fmt.Errorf("--cluster-cert, --cluster-key, --cluster-ca: %w", err)
	}
	return &credentials{files}, nil
}

// current returns this node's certificate and the trusted CAs, reloading them if necessary.
func (c *credentials) current() (*tls.Certificate, *x509.CertPool) {
	m := c.files.Current()
	return m.pair, m.roots
}

// ReloadCertificates reloads the TLS files now, even if they appear unchanged. On error, the old
// credentials stay in use. Without TLS, it does nothing.
func (p *Peer) ReloadCertificates() error {
	if p.creds == nil {
		return nil
	}
	if err := p.creds.files.Reload(); err != nil {
		return fmt.Errorf("--cluster-cert, --cluster-key, --cluster-ca: %w", err)
	}
	return nil
}

func (f TLSFiles) load() (keyMaterial, error) {
	pair, err := values.ReadKeyPair(f.Cert, f.Key)
	if err != nil {
		return keyMaterial{}, fmt.Errorf("load certificate: %w", err)
	}
	roots, err := values.ReadCertPool(f.CA)
	if err != nil {
		return keyMaterial{}, fmt.Errorf("load CA: %w", err)
	}
	if len(roleNames(pair.Leaf)) == 0 {
		return keyMaterial{}, errors.New("the certificate has no node role: " + roleHelp)
	}
	return keyMaterial{&pair, roots}, nil
}
