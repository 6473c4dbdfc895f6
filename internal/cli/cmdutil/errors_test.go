package cmdutil

import (
	"crypto/x509"
	"strings"
	"testing"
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
