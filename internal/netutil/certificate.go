package netutil

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Certificate is a server's TLS certificate and, optionally, the CAs of client certificates. It
// reloads their files when they change. If any file fails to load, the previous contents of all of
// them stay in use.
type Certificate struct{ files *values.Reloader[credentials] }

type credentials struct {
	pair    *tls.Certificate
	clients *x509.CertPool // nil if clients are not asked for certificates
}

// LoadCertificate reads a certificate and its private key from PEM files. If clientCA is not empty,
// it also reads the CAs that client certificates are verified against.
func LoadCertificate(certFile, keyFile, clientCA string, log *slog.Logger) (*Certificate, error) {
	load := func() (credentials, error) { return loadCredentials(certFile, keyFile, clientCA) }
	files, err := values.NewReloader(load, func(err error) {
		if err != nil {
			log.Error("failed to reload the TLS certificate; keeping the old one", "error", err)
			return
		}
		log.Info("reloaded the TLS certificate")
	}, certFile, keyFile, clientCA)
	if err != nil {
		return nil, err
	}
	return &Certificate{files}, nil
}

func loadCredentials(certFile, keyFile, clientCA string) (credentials, error) {
	pair, err := values.ReadKeyPair(certFile, keyFile)
	if err != nil {
		return credentials{}, fmt.Errorf("load certificate: %w", err)
	}
	c := credentials{pair: &pair}
	if clientCA != "" {
		if c.clients, err = values.ReadCertPool(clientCA); err != nil {
			return credentials{}, fmt.Errorf("load client CAs: %w", err)
		}
	}
	return c, nil
}

// Config returns a server configuration that presents the certificate and offers the given ALPN
// protocols. A client certificate is optional, but is verified if the client sends one.
func (c *Certificate) Config(protocols ...string) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.get, NextProtos: protocols}
	if config.ClientCAs = c.files.Current().clients; config.ClientCAs == nil {
		return config
	}
	config.ClientAuth = tls.VerifyClientCertIfGiven
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := c.files.Current().clients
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
	return c.files.Current().pair, nil
}

// Reload reads the files now, even if they appear unchanged. On error, the old certificate stays in
// use.
func (c *Certificate) Reload() error { return c.files.Reload() }
