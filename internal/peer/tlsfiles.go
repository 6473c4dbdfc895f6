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
// the CA certificates that the cluster trusts. The files are reloaded when they change. The
// certificate and the CAs are independent, and each keeps its value if its new files are invalid.
type TLSFiles struct{ Cert, Key, CA string }

// credentials holds the contents of TLSFiles, and keeps them up to date.
type credentials struct {
	pair  *values.Reloader[*tls.Certificate]
	roots *values.Reloader[values.CAs]
}

const tlsFlags = "--cluster-cert, --cluster-key, --cluster-ca"

// newCredentials loads the files of the named node. name is empty if it is not known.
func newCredentials(files TLSFiles, name string, log *slog.Logger) (*credentials, error) {
	report := func(err error) {
		if err != nil {
			log.Error("failed to reload the cluster certificates; keeping the previous ones", "error", err)
			return
		}
		log.Info("reloaded the cluster certificates")
	}

	pair, err := values.NewReloader(files.loadKeyPair, report, files.Cert, files.Key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", tlsFlags, err)
	}
	roots, err := values.NewCAReloader(files.CA, report)
	if err != nil {
		return nil, fmt.Errorf("%s: load CA: %w", tlsFlags, err)
	}

	creds := &credentials{pair, roots}
	pair.AcceptIf(func(current, next *tls.Certificate) error { return creds.checkReplacement(current, next, name) })
	return creds, nil
}

// Certificates returns the certificate and the CAs that a new connection would get. Without TLS,
// both are nil.
func (p *Peer) Certificates() (*tls.Certificate, []*x509.Certificate) {
	if p.creds == nil {
		return nil, nil
	}
	return p.creds.pair.Current(), p.creds.roots.Current().Certificates
}

// ReloadCertificates reloads the TLS files now, even if they appear unchanged. Without TLS, it does
// nothing.
func (p *Peer) ReloadCertificates() error {
	if p.creds == nil {
		return nil
	}
	if err := errors.Join(p.creds.pair.Reload(), p.creds.roots.Reload()); err != nil {
		return fmt.Errorf("%s: %w", tlsFlags, err)
	}
	return nil
}

func (f TLSFiles) loadKeyPair() (*tls.Certificate, error) {
	pair, err := values.ReadKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("load certificate: %w", err)
	}
	if len(roleNames(pair.Leaf)) == 0 {
		return nil, errors.New("the certificate has no node role: " + roleHelp)
	}
	return &pair, nil
}
