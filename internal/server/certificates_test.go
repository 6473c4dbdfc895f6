package server_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// withPeerCA gives the peer port a CA that expires in an hour.
func withPeerCA(c *server.Config) {
	c.PeerCertificates = func() (*tls.Certificate, []*x509.Certificate) {
		return nil, []*x509.Certificate{{NotAfter: time.Now().Add(time.Hour)}}
	}
}

func expiresIn(srv *servertest.Server, use string) time.Duration {
	return time.Until(time.Unix(int64(srv.Metric("certificate_expiry_timestamp_seconds", use)), 0)).Round(time.Minute)
}

func TestCertificateExpiryIsExportedForEveryFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		cert, key := filepath.Join(dir, "peer.pem"), filepath.Join(dir, "peer.key")
		servertest.WriteCertificate(t, cert, key, "peer", time.Unix(1000, 0))
		pair, err := values.ReadKeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		srv, _, _ := servertest.StartTLS(t, func(c *server.Config) {
			c.TLSClientCA, c.IssuerCA = cert, cert
			c.PeerCertificates = func() (*tls.Certificate, []*x509.Certificate) { return &pair, []*x509.Certificate{pair.Leaf} }
		})
		for _, use := range []string{"server", "client_ca", "issuer_ca", "peer", "peer_ca"} {
			if left := expiresIn(srv, use); left != time.Hour {
				t.Errorf("%s: expires in %v, want an hour", use, left)
			}
			if got := srv.Metric("certificate_validity_seconds", use); got != 7200 {
				t.Errorf("%s: valid for %v seconds, want two hours", use, got)
			}
		}
	})
}

// Each file is reloaded by itself, and the metric describes what was loaded.
func TestExpiryInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, old, oldKey := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "old.pem"), filepath.Join(dir, "old.key")
		writeCA := func() { servertest.WriteCertificate(t, ca, ca+".key", "ca", time.Now()) }
		servertest.WriteCertificate(t, old, oldKey, "old", time.Now())
		time.Sleep(2 * time.Hour)
		writeCA()
		srv, cert, key := servertest.StartTLS(t, func(c *server.Config) { c.TLSClientCA, c.IssuerCA = ca, ca })
		want := func(when string, certificate, cas time.Duration) {
			t.Helper()
			for use, want := range map[string]time.Duration{"server": certificate, "client_ca": cas, "issuer_ca": cas} {
				if got := expiresIn(srv, use); got != want {
					t.Errorf("%s: %s expires in %v, want %v", when, use, got, want)
				}
			}
		}

		time.Sleep(time.Minute)
		servertest.WriteFile(t, ca, nil, time.Now())
		servertest.WriteCertificate(t, cert, key, "renewed", time.Now())
		want("with an empty CA file", time.Hour, 59*time.Minute)

		time.Sleep(time.Minute)
		writeCA()
		for from, to := range map[string]string{old: cert, oldKey: key} {
			if err := os.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}
		want("with an expired certificate", 59*time.Minute, time.Hour)
		if logs := srv.Logs.String(); !strings.Contains(logs, "the new certificate expired at") {
			t.Errorf("the log does not name the cause:\n%s", logs)
		}
	})
}

func TestExpiryIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
		servertest.WriteCertificate(t, cert, key, "first", time.Unix(1000, 0)) // valid for an hour
		time.Sleep(59 * time.Minute)
		srv := servertest.Start(t, func(c *server.Config) { c.TLSCert, c.TLSKey = cert, key })
		wantLog := func(want string) {
			t.Helper()
			time.Sleep(values.ReloadInterval)
			var log bytes.Buffer
			srv.Server.WarnAboutCertificates(slog.New(slog.NewTextHandler(&log, nil)))
			if want == "" && log.Len() > 0 || want != "" && !strings.Contains(log.String(), want+" use=server file="+cert) {
				t.Errorf("got log %q, want %s", log.String(), want)
			}
		}
		wantLog(`level=WARN msg="TLS certificate expires soon"`)
		time.Sleep(time.Minute)
		wantLog(`level=ERROR msg="TLS certificate has expired"`)

		// A new certificate whose key is missing cannot be in use yet.
		servertest.WriteCertificate(t, cert, key+".other", "second", time.Unix(2000, 0))
		wantLog(`level=ERROR msg="TLS certificate has expired"`)
		servertest.WriteCertificate(t, cert, key, "third", time.Unix(3000, 0))
		wantLog("") // half of its validity period is left
		time.Sleep(30 * time.Minute)
		wantLog(`level=WARN msg="TLS certificate expires soon"`)
	})
}
