package cmdutil

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/peer"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// A long-running command picks up a replaced CA file and a renewed client certificate.
func TestClientReloadsTLSFiles(t *testing.T) {
	prereq.RealTime(t)
	issue := func(name string) peer.TLSFiles {
		dir := t.TempDir()
		if err := peer.MakeCA(dir); err != nil {
			t.Fatal(err)
		}
		files, err := peer.MakeNode(dir, name, []string{"127.0.0.1"})
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	old, renewed := issue("old"), issue("renewed")
	pair, err := tls.LoadX509KeyPair(renewed.Cert, renewed.Key)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, `{"name":"`+r.TLS.PeerCertificates[0].Subject.CommonName+`"}`)
	}))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()

	c, err := (&ServerFlags{Server: s.URL, Timeout: Duration(time.Minute), CACert: old.CA, TLSClientCert: old.Cert, TLSClientKey: old.Key}).Open()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	for from, to := range map[string]string{renewed.CA: old.CA, renewed.Cert: old.Cert, renewed.Key: old.Key} {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	for tick, deadline := time.Tick(100*time.Millisecond), time.Now().Add(time.Minute); ; <-tick {
		got, err := c.Call(t.Context(), Request{Path: "/name"})
		if strings.Contains(string(got), "renewed") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %s, %v", got, err)
		}
	}
}
