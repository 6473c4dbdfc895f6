package cmdutil

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
)

func TestCertificateHintMatchesTheCause(t *testing.T) {
	named := &x509.Certificate{DNSNames: []string{"n1"}}
	for _, c := range []struct {
		cause error
		want  string
	}{
		{x509.UnknownAuthorityError{}, "--ca-cert"},
		{x509.HostnameError{Certificate: named, Host: "n2"}, "certs --host"},
		{x509.HostnameError{Certificate: named, Host: "192.0.2.1"}, "certs --host"},
		{x509.HostnameError{Certificate: &x509.Certificate{}, Host: "n2"}, "certs --host"},
	} {
		if got := addFlagHints("cannot verify the TLS certificate of https://n2: " + c.cause.Error()); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want a hint with %q", got, c.want)
		}
	}
}

func TestOnlyFailedHandshakesAreCertificateErrors(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS, s.Config.ErrorLog = &tls.Config{ClientAuth: tls.RequireAnyClientCert}, log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	trusted := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	get := func(server, caCert string) error {
		c, err := (&ServerFlags{Server: server, Timeout: Duration(time.Minute), CACert: caCert}).Open()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		return c.Get(t.Context(), "/v1/cluster", &struct{}{})
	}
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	untrusted := get(s.URL, "")
	for _, c := range []struct {
		name string
		err  error
		want bool
	}{
		{"untrusted server", untrusted, true},
		{"rejected client", get(s.URL, trusted), true},
		{"server without TLS", get(strings.Replace(plain.URL, "http:", "https:", 1), ""), false},
		{"another server may come back", errors.Join(untrusted, errors.New("connection refused")), false},
		{"only the same words", fmt.Errorf("%w: %w", dd.ErrUnavailable, errors.New("a proxy rejected the client certificate")), false},
	} {
		if got := IsCertificateError(c.err); got != c.want {
			t.Errorf("%s: got %v for %v", c.name, got, c.err)
		}
	}
}
