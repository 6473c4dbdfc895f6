package auth

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func withoutTokens() *Authenticator {
	return New(locktable.New(locktable.DefaultSettings()).AccessTokens)
}

// A connection that has logged in with either method stays authenticated as long as its key is one
// of the server's.
func TestAPIKeyRotation(t *testing.T) {
	a := withoutTokens()
	for method, login := range map[string]func(string) (Caller, error){
		"secret": a.Identify,
		"challenge": func(key string) (Caller, error) {
			return a.IdentifyBy(func(k *KeyHashes) bool { return *k == *HashKey(key) })
		},
	} {
		a.SetAPIKey("old", "")
		early, _ := login("old")
		for _, wrong := range []string{"new", ""} {
			if _, err := login(wrong); err == nil {
				t.Errorf("%s: the key %q was accepted", method, wrong)
			}
		}
		a.SetAPIKey("old", "new")
		late, _ := login("new")
		if errEarly, errLate := a.Admit(early), a.Admit(late); errEarly != nil || errLate != nil {
			t.Errorf("%s: during the rotation: %v, %v", method, errEarly, errLate)
		}
		a.SetAPIKey("new", "")
		if errEarly, errLate := a.Admit(early), a.Admit(late); errEarly == nil || errLate != nil {
			t.Errorf("%s: after the rotation: %v, %v", method, errEarly, errLate)
		}
	}
}

func TestExpiredCertificateIsNamedAsTheCause(t *testing.T) {
	_, err := withoutTokens().IdentifyByCertificate(&x509.Certificate{NotAfter: time.Unix(0, 0)})
	if err == nil || !strings.Contains(err.Error(), "expired at 1970-01-01T00:00:00Z") {
		t.Errorf("got %v", err)
	}
}
