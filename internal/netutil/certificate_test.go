package netutil

import (
	"bytes"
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

// pair is a certificate and its key in files that change.
type pair struct {
	t         *testing.T
	ca        string
	cert, key string
	written   time.Time
}

// write puts a certificate for the name in place, with its key. The clock of the test stands still, so each pair gets a later time.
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

// TestCertificateIsReadAgain: when its files change, and no more than once a second. What cannot be used leaves the old one in use.
func TestCertificateIsReadAgain(t *testing.T) {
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
		shows := func(want, when string) {
			t.Helper()
			shown, err := c.Config().GetCertificate(nil)
			if err != nil {
				t.Fatal(err)
			}
			leaf, err := x509.ParseCertificate(shown.Certificate[0])
			if err != nil || leaf.Subject.CommonName != want {
				t.Errorf("%s: %s, %v; want %s", when, leaf.Subject.CommonName, err, want)
			}
		}
		shows("first", "at the start")
		p.write("second")
		shows("first", "too early")
		time.Sleep(time.Second)
		shows("second", "after the change")
		complaints := func(want int) {
			t.Helper()
			if n := strings.Count(logs.String(), "the old one stays"); n != want {
				t.Errorf("%d complaints, want %d", n, want)
			}
		}
		if err := os.Rename(p.cert, p.cert+".old"); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			time.Sleep(time.Second)
			shows("second", "beside a missing file")
		}
		complaints(1)
		if err := os.Rename(p.cert+".old", p.cert); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(p.key, []byte("no key"), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			time.Sleep(time.Second)
			shows("second", "beside a broken file")
		}
		complaints(2)
		if c.Reload() == nil {
			t.Error("a broken file was read")
		}
		if err := os.Remove(p.cert); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		shows("second", "beside a missing file")
		p.write("third")
		if err := c.Reload(); err != nil {
			t.Error(err)
		}
		shows("third", "when told to read")
	})
}
