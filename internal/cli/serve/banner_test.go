package serve

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestBannerOfANewServer(t *testing.T) {
	b := &banner{stats: locktable.Stats{LastToken: 3_192_033_520_631}}
	if got, want := b.state(), "no locks, sessions or tasks"; got != want {
		t.Errorf("got the state %q, want %q", got, want)
	}
}

func TestBannerNamesTheConsole(t *testing.T) {
	for _, test := range []struct {
		address string
		hosts   string // in the certificate; empty without TLS
		want    string
	}{
		{"192.0.2.1:7333", "", "http://192.0.2.1:7333/"},
		{"0.0.0.0:7333", "", "http://127.0.0.1:7333/"},
		{"[::]:7333", "", "http://127.0.0.1:7333/"},
		{"[::1]:7333", "", "http://[::1]:7333/"},
		{"0.0.0.0:7333", "locks.example", "https://locks.example:7333/"},
		{"0.0.0.0:7333", "locks.example localhost", "https://localhost:7333/"},
		{"[::1]:7333", "locks.example localhost", "https://localhost:7333/"},
		{"192.0.2.1:7333", "locks.example 192.0.2.1", "https://192.0.2.1:7333/"},
		{"192.0.2.1:7333", "localhost locks.example", "https://locks.example:7333/"},
		{"192.0.2.1:7333", "localhost *.locks.example", "https://192.0.2.1:7333/"},
	} {
		summary := banner{address: test.address}
		if test.hosts != "" {
			summary.tlsCert = certificateFile(t, strings.Fields(test.hosts))
		}

		// Scripts read the banner up to the line with "try", which must remain the last.
		if got := summary.text(); !strings.Contains(got, "\n  console  "+test.want+"\n  try ") {
			t.Errorf("with the hosts %q, want the console at %s, but got:\n%s", test.hosts, test.want, got)
		}
	}
}

// certificateFile returns the path of a new certificate for the given DNS names and IP addresses.
func certificateFile(t *testing.T, hosts []string) string {
	t.Helper()
	var template x509.Certificate
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "cert.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
