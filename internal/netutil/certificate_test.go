package netutil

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

	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// pair is a certificate file and a key file that the test replaces.
type pair struct {
	t         *testing.T
	ca        string
	cert, key string
	written   time.Time
}

// write installs a new certificate and key for name. Virtual time may not have advanced, so each
// pair gets an explicitly later modification time.
func (p *pair) write(name string) {
	p.t.Helper()
	made, err := peer.MakeNode(p.ca, name, []string{"localhost"})
	if err != nil {
		p.t.Fatal(err)
	}
	p.written = p.written.Add(time.Millisecond)
	for from, to := range map[string]string{made.Cert: p.cert, made.Key: p.key} {
		if err := os.Rename(from, to); err != nil {
			p.t.Fatal(err)
		}
		if err := os.Chtimes(to, p.written, p.written); err != nil {
			p.t.Fatal(err)
		}
	}
}

// Changed files are reloaded, at most once a second. Invalid files leave the old certificate in
// use.
func TestCertificateIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := peer.MakeCA(dir); err != nil {
			t.Fatal(err)
		}
		p := pair{t, dir, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), time.Now()}
		p.write("first")
		var logs bytes.Buffer
		c, err := LoadCertificate(p.cert, p.key, "", slog.New(slog.NewTextHandler(&logs, nil)))
		if err != nil {
			t.Fatal(err)
		}
		expectServed := func(want, when string) {
			t.Helper()
			served, err := c.Config().GetCertificate(&tls.ClientHelloInfo{})
			if err != nil {
				t.Fatal(err)
			}
			leaf, err := x509.ParseCertificate(served.Certificate[0])
			if err != nil || leaf.Subject.CommonName != want {
				t.Errorf("%s: %s, %v; want %s", when, leaf.Subject.CommonName, err, want)
			}
		}
		expectServed("first", "at the start")
		p.write("second")
		expectServed("first", "too early")
		time.Sleep(time.Second)
		expectServed("second", "after the change")
		expectErrorsLogged := func(want int) {
			t.Helper()
			if n := strings.Count(logs.String(), "keeping the old one"); n != want {
				t.Errorf("%d errors logged, want %d", n, want)
			}
		}
		if err := os.Rename(p.cert, p.cert+".old"); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			time.Sleep(time.Second)
			expectServed("second", "with a missing file")
		}
		expectErrorsLogged(1)
		if err := os.Rename(p.cert+".old", p.cert); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(p.key, []byte("no key"), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			time.Sleep(time.Second)
			expectServed("second", "with an invalid file")
		}
		expectErrorsLogged(2)
		if c.Reload() == nil {
			t.Error("Reload accepted an invalid file")
		}
		if err := os.Remove(p.cert); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		expectServed("second", "with a missing file")
		p.write("third")
		if err := c.Reload(); err != nil {
			t.Error(err)
		}
		expectServed("third", "after Reload")
	})
}

func TestInvalidFileWithdrawsTheClientCAs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := peer.MakeCA(dir); err != nil {
			t.Fatal(err)
		}
		p := pair{t, dir, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), time.Now()}
		p.write("server")
		caFile := filepath.Join(dir, "ca.pem")
		valid, err := os.ReadFile(caFile)
		if err != nil {
			t.Fatal(err)
		}
		c, err := LoadCertificate(p.cert, p.key, caFile, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}

		original := c.Config().ClientCAs
		for i, step := range []struct {
			contents []byte
			wait     time.Duration
			want     *x509.CertPool
		}{
			{valid[:100], 9 * time.Second, original},
			{valid[:100], time.Second, x509.NewCertPool()}, // not nil, which means the system's CAs
			{valid, time.Second, original},
		} {
			if err := os.WriteFile(caFile, step.contents, 0o600); err != nil {
				t.Fatal(err)
			}
			c.CheckClientCAs()
			time.Sleep(step.wait)
			if !c.Config().ClientCAs.Equal(step.want) {
				t.Errorf("step %d: a new connection gets the wrong CAs", i)
			}
		}
	})
}
