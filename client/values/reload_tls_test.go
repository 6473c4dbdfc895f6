package values

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestInvalidCertificateDoesNotReplaceValidOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		validity := func(from, to time.Duration) *tls.Certificate {
			return &tls.Certificate{Leaf: &x509.Certificate{NotBefore: time.Now().Add(from), NotAfter: time.Now().Add(to)}}
		}
		certificates := map[string]*tls.Certificate{
			"first": validity(0, time.Hour), "expired": validity(-time.Hour, -time.Minute), "early": validity(time.Minute, time.Hour),
		}
		path := filepath.Join(t.TempDir(), "cert")
		write := func(name string) {
			if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("first")
		r, err := NewReloader(func() (*tls.Certificate, error) {
			name, err := os.ReadFile(path)
			return certificates[string(name)], err
		}, func(error) {}, path)
		if err != nil {
			t.Fatal(err)
		}
		r.AcceptIf(CheckReplacement)
		for _, name := range []string{"expired", "early"} {
			write(name)
			if r.Check() != certificates["first"] || r.Reload() == nil {
				t.Errorf("the %s certificate was accepted", name)
			}
		}
		time.Sleep(time.Minute)
		if r.Current() != certificates["early"] {
			t.Error("the certificate was not loaded when it became valid")
		}
		time.Sleep(time.Hour)
		if write("expired"); r.Current() != certificates["expired"] {
			t.Error("an expired certificate was protected from being replaced")
		}
	})
}
