package cmdutil

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// frozenNodes is a transport that counts requests, and never responds.
type frozenNodes struct{ requests atomic.Int32 }

func (n *frozenNodes) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Context().Err() == nil {
		n.requests.Add(1)
	}
	<-request.Context().Done()
	return nil, request.Context().Err()
}

func TestCertificateCheckIsQuickAndQuietBesideFrozenNodes(t *testing.T) {
	for name, test := range map[string]struct {
		servers  string
		pinned   bool
		requests int32
	}{
		"one address":          {servers: "https://a.test"},
		"three addresses":      {servers: "https://a.test,https://b.test,https://c.test", requests: 3},
		"one without TLS":      {servers: "https://a.test,http://b.test", requests: 1},
		"a pinned certificate": {servers: "https://a.test,https://b.test", pinned: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			if err := peer.MakeCA(dir); err != nil {
				t.Fatal(err)
			}
			nodes := &frozenNodes{}
			certificate := filepath.Join(dir, peer.CACertFile)
			flags := ServerFlags{Server: test.servers, CACert: certificate, Transport: nodes}
			if test.pinned {
				flags.TLSServerCert = certificate
			}

			client, err := flags.Open()
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = client.Close() }()
			if err := os.Remove(certificate); err != nil { // a pipe cannot be read again either
				t.Fatal(err)
			}

			var warnings strings.Builder
			start := time.Now()
			flags.WarnAboutCertificates(t.Context(), &Console{Err: &warnings}, client)

			if got := nodes.requests.Load(); got != test.requests {
				t.Errorf("%s: got %d requests, want %d", name, got, test.requests)
			}
			if elapsed := time.Since(start); elapsed > time.Second || warnings.Len() > 0 {
				t.Errorf("%s: the check took %v, and printed %q", name, elapsed, &warnings)
			}
		})
	}
}
