package peer

import (
	"log/slog"
	"os"
	"testing"
)

// An invalid certificate file must not keep a CA from being removed.
func TestCAIsReloadedWithoutTheCertificate(t *testing.T) {
	files, other := certs(t, "n1")["n1"], certs(t, "n1")["n1"]
	creds, err := newCredentials(files, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	p := &Peer{creds: creds}
	oldPair, oldCAs := p.Certificates()
	if err := os.Rename(other.CA, files.CA); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(files.Key); err != nil {
		t.Fatal(err)
	}
	if p.ReloadCertificates() == nil {
		t.Error("the missing key was not reported")
	}
	if pair, cas := p.Certificates(); pair != oldPair || cas[0].Equal(oldCAs[0]) {
		t.Error("got a new certificate or the old CA, want the old certificate and the new CA")
	}
}
