package peer

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
)

// An invalid certificate file must not keep a CA from being removed.
func TestCAIsReloadedWithoutTheCertificate(t *testing.T) {
	files, other := certs(t, "n1")["n1"], certs(t, "n1")["n1"]
	creds, err := newCredentials(files, "n1", slog.New(slog.DiscardHandler))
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

func TestCertificateThatOtherNodesWouldRejectIsNotLoaded(t *testing.T) {
	sameCA, otherCA := certs(t, "n1", "n2"), certs(t, "n1")["n1"]
	files := sameCA["n1"]
	creds, err := newCredentials(files, "n1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	p := &Peer{creds: creds}
	old, _ := p.Certificates()
	for _, mistake := range []struct {
		files TLSFiles
		want  string
	}{{sameCA["n2"], "it belongs to node n2"}, {otherCA, "unknown authority"}} {
		if err := errors.Join(os.Rename(mistake.files.Cert, files.Cert), os.Rename(mistake.files.Key, files.Key)); err != nil {
			t.Fatal(err)
		}
		err := p.ReloadCertificates()
		if pair, _ := p.Certificates(); pair != old || err == nil || !strings.Contains(err.Error(), mistake.want) {
			t.Errorf("got error %v, want %q and the old certificate", err, mistake.want)
		}
	}
	if err := os.Rename(otherCA.CA, files.CA); err != nil {
		t.Fatal(err)
	}
	err = p.ReloadCertificates()
	if pair, _ := p.Certificates(); pair == old || err != nil {
		t.Errorf("got error %v, want the new certificate once its CA is trusted", err)
	}
}
