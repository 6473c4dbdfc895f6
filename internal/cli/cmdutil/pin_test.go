package cmdutil

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

func TestPinnedCertificateNeedsNoNameAndNoCA(t *testing.T) {
	dir := t.TempDir()
	if err := peer.MakeCA(dir); err != nil {
		t.Fatal(err)
	}
	files := map[string]peer.TLSFiles{}
	for _, name := range []string{"own", "other"} {
		var err error
		if files[name], err = peer.MakeNode(dir, name, []string{"locks.example"}); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := tls.LoadX509KeyPair(files["own"].Cert, files["own"].Key)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"cluster_id": "a"}`) }))
	s.TLS, s.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	get := func(pinned string) error {
		c, err := (&ServerFlags{Server: s.URL, Timeout: Duration(time.Minute), TLSServerCert: files[pinned].Cert, CACert: files[pinned].CA}).Open()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		return c.Get(t.Context(), "/v1/cluster", &struct{}{})
	}
	if err := get("own"); err != nil {
		t.Error(err)
	}
	if err := get("other"); !IsCertificateError(err) || !strings.HasSuffix(err.Error(), "differs from --tls-server-cert "+files["other"].Cert) {
		t.Errorf("with another certificate of the same CA: got %v", err)
	}
}
