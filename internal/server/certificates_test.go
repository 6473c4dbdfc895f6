package server_test

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestCertificateExpiryIsExportedForEveryFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		peer, peerKey := filepath.Join(dir, "peer.pem"), filepath.Join(dir, "peer.key")
		servertest.WriteCertificate(t, peer, peerKey, "peer", time.Unix(1000, 0))
		srv, _, _ := servertest.StartTLS(t, func(c *server.Config) {
			c.TLSClientCA, c.IssuerCA, c.PeerCert, c.PeerKey, c.PeerCA = peer, peer, peer, peerKey, peer
		})
		for _, use := range []string{"server", "client_ca", "issuer_ca", "peer", "peer_ca"} {
			left := time.Until(time.Unix(int64(srv.Metric("certificate_expiry_timestamp_seconds", use)), 0))
			if left <= 0 || left > time.Hour {
				t.Errorf("%s: expires in %v, want within an hour", use, left)
			}
		}
	})
}

func TestCertificateExpiryFollowsRotationAndIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
		servertest.WriteCertificate(t, cert, key, "first", time.Unix(1000, 0)) // valid for an hour
		monitor := server.NewCertMonitor(&server.Config{PeerCert: cert, PeerKey: key})
		wantLog := func(want string) {
			t.Helper()
			var log bytes.Buffer
			monitor.Warn(slog.New(slog.NewTextHandler(&log, nil)))
			if !strings.Contains(log.String(), want+" use=peer file="+cert) {
				t.Errorf("got log %q, want %s", log.String(), want)
			}
		}
		wantLog(`level=WARN msg="TLS certificate expires soon"`)
		time.Sleep(2 * time.Hour)
		wantLog(`level=ERROR msg="TLS certificate has expired"`)

		// A new certificate whose key is missing cannot be in use yet.
		servertest.WriteCertificate(t, cert, filepath.Join(dir, "other.pem"), "second", time.Unix(2000, 0))
		wantLog(`level=ERROR msg="TLS certificate has expired"`)
		servertest.WriteCertificate(t, cert, key, "third", time.Unix(3000, 0))
		wantLog(`level=WARN msg="TLS certificate expires soon"`)
	})
}
