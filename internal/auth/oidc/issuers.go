package oidc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Config configures an [Issuers].
type Config struct {
	// CA optionally names a PEM file with CAs to trust in addition to the system's.
	CA string
	// File optionally names a file that caches signing keys across restarts. Its directory need not
	// exist until the first token is verified.
	File string
	Log  *slog.Logger
}

// Issuers verifies OIDC tokens. It is safe for concurrent use.
type Issuers struct {
	config    Config
	extraCAs  *values.Reloader[values.CAs] // nil without Config.CA
	transport func() http.RoundTripper

	mu    sync.Mutex // guards known
	known map[string]*issuer

	saving sync.Mutex // held while the cache file is written
}

// ErrUnreachable means that a token cannot be verified now, because its issuer does not respond.
var ErrUnreachable = errors.New("its issuer cannot be reached")

// setupError is a misconfiguration of the issuer, which retrying will not fix.
type setupError struct{ error }

func (e setupError) Unwrap() error { return e.error }

// New returns an Issuers with the keys from the cache file. It makes no requests.
func New(cfg Config) (*Issuers, error) {
	s := &Issuers{config: cfg, known: make(map[string]*issuer)}
	s.transport = s.newTransport
	if cfg.CA != "" {
		var err error
		if s.extraCAs, err = values.NewCAReloader(cfg.CA, s.logReload); err != nil {
			return nil, err
		}
	}

	s.load()
	return s, nil
}

// Verify returns the token's claims if its issuer has signed it and it is currently valid. It
// contacts only issuers that trusts accepts, and takes a few seconds at most.
//
// The error is ErrNoToken, wraps ErrUnreachable, or is a clause that completes a sentence about the
// token ("it expired at …"). It may quote claims, but never the token itself.
func (s *Issuers) Verify(token string, trusts func(issuer string) bool) (*Token, error) {
	parsed, err := parseToken(token)
	if err != nil {
		return nil, err
	}
	if !trusts(parsed.Issuer) {
		return nil, fmt.Errorf("its issuer is %s, which this server does not trust", quoted(parsed.Issuer))
	}

	// Check expiry before the signature. An old token's key may be gone, which must not cause a
	// refresh.
	if err := parsed.isValid(time.Now()); err != nil {
		return nil, err
	}
	if parsed.Signature, err = s.of(parsed.Issuer).check(parsed.signed); err != nil {
		return nil, err
	}
	return parsed, nil
}

// of returns the state of the issuer with the given URL, creating it if necessary.
func (s *Issuers) of(url string) *issuer {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.known[url]
	if state == nil {
		state = &issuer{all: s, url: url, background: rate.Sometimes{Interval: minFetchInterval}}
		s.known[url] = state
	}
	return state
}

func (s *Issuers) logReload(err error) {
	if err != nil {
		s.config.Log.Error("failed to reload the CAs of OIDC issuers; keeping the old ones", "error", err)
	}
}

// ExtraCAs returns the certificates of Config.CA that the next fetch would trust.
func (s *Issuers) ExtraCAs() []*x509.Certificate {
	if s.extraCAs == nil {
		return nil
	}
	return s.extraCAs.Check().Certificates
}

// newTransport returns a transport that trusts the system's CAs and the extra ones.
func (s *Issuers) newTransport() http.RoundTripper {
	var roots *x509.CertPool
	if extra := s.ExtraCAs(); extra != nil {
		var err error
		if roots, err = x509.SystemCertPool(); err != nil {
			roots = x509.NewCertPool() // the system has no CA store
		}
		for _, cert := range extra {
			roots.AddCert(cert)
		}
	}

	return &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	}
}
