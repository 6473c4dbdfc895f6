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

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Config says how issuers are asked.
type Config struct {
	// CA is a PEM file with authorities for their addresses, beside those of the system; empty: none.
	CA string
	// File keeps their keys over a restart; empty: nothing does. Its directory need not be there before the first token is verified.
	File string
	Log  *slog.Logger
}

// Issuers checks tokens. Its methods may be called from any goroutine.
type Issuers struct {
	config    Config
	transport func() (http.RoundTripper, error)

	mu    sync.Mutex // guards known
	known map[string]*issuer

	saving sync.Mutex // held while the file is written
}

// ErrUnreachable says that a token cannot be judged now, because its issuer does not answer.
var ErrUnreachable = errors.New("its issuer cannot be reached")

// setupError says why nothing will come of asking an issuer until a person has corrected something.
type setupError struct{ error }

func (e setupError) Unwrap() error { return e.error }

// New returns Issuers that know the keys in the file, and ask nobody yet.
func New(c Config) (*Issuers, error) {
	s := &Issuers{config: c, known: make(map[string]*issuer)}
	s.transport = s.secured
	if _, err := s.transport(); err != nil {
		return nil, err
	}
	s.load()
	return s, nil
}

// Verify returns what a token says, if its issuer has signed it and it is valid now. It asks no issuer for keys that trusts does not name,
// and takes a few seconds at most. The error is ErrNoToken, or wraps ErrUnreachable, or says what is wrong with the token or its issuer, as the
// end of a sentence. It never quotes the token, but what it says.
func (s *Issuers) Verify(token string, trusts func(issuer string) bool) (*Token, error) {
	t, err := read(token)
	if err != nil {
		return nil, err
	}
	if !trusts(t.Issuer) {
		return nil, fmt.Errorf("its issuer is %s, which this server does not trust", quoted(t.Issuer))
	}
	// Before the signature: an old token may be signed with a key that is gone, and nobody has to be asked about that.
	if err := t.isValid(time.Now()); err != nil {
		return nil, err
	}
	if t.Signature, err = s.of(t.Issuer).check(t.signed); err != nil {
		return nil, err
	}
	return t, nil
}

// of returns the issuer with that address.
func (s *Issuers) of(url string) *issuer {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.known[url]
	if i == nil {
		i = &issuer{all: s, url: url}
		s.known[url] = i
	}
	return i
}

// secured returns a transport that trusts the authorities of the system and those in the file, which is read each time.
func (s *Issuers) secured() (http.RoundTripper, error) {
	var roots *x509.CertPool
	if s.config.CA != "" {
		more, err := values.ReadCertificates(s.config.CA)
		if err != nil {
			return nil, err
		}
		if roots, err = x509.SystemCertPool(); err != nil {
			roots = x509.NewCertPool() // a machine without any
		}
		for _, c := range more {
			roots.AddCert(c)
		}
	}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	}, nil
}
