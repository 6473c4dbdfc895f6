package mysql

import (
	"crypto/sha1"
	"crypto/subtle"
	"io"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
)

// client returns the server's side of the fixture's connection.
func (h *fixture) client() (c *client) {
	h.frontend.mu.Lock()
	defer h.frontend.mu.Unlock()
	for _, c = range h.frontend.clients {
	}
	return c
}

// changeUser logs in again with a password.
func (h *fixture) changeUser(password string) {
	h.t.Helper()
	proof := sha1.Sum([]byte(password))
	mask := sha1.Sum(append(h.client().scramble[:], auth.HashKey(password).SHA1Twice[:]...))
	subtle.XORBytes(proof[:], proof[:], mask[:])
	h.send(0, append(append([]byte{comChangeUser, 'a', 0, sha1.Size}, proof[:]...), 0))
	if response := h.packet(); response[0] != 0 {
		h.t.Fatalf("login: %q", response)
	}
}

func (h *fixture) expectClosed() {
	h.t.Helper()
	if n, err := h.conn.Read(make([]byte, 1)); err != io.EOF {
		h.t.Errorf("got %d bytes and the error %v, want a closed connection", n, err)
	}
}

func TestEndedCredentialClosesTheConnectionAtItsNextCommand(t *testing.T) {
	for name, request := range map[string]string{"ping": "\x0e", "query": "\x03SELECT 1"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newFixture(t, "ann", utf8mb4)
				svc := h.client().svc
				svc.SetAPIKey("first")
				h.changeUser("first")
				svc.SetAPIKey("second")
				h.changeUser("second")
				h.expect("SELECT 1", "1")
				svc.SetAPIKey("third")
				h.send(0, []byte(request))
				h.expectClosed()
			})
		})
	}
}
