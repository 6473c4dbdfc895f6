package mysql

import (
	"crypto/sha1"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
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
	proof := proofOf(nativePlugin, password, h.client().scramble[:])
	h.send(0, append(append([]byte{comChangeUser, 'a', 0, sha1.Size}, proof...), 0))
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

func TestDenialExplainsAPermissionInUpperCase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, k := newFixture(t, "ann", utf8mb4), auth.HashKey("secret")
		token := &command.AccessToken{Name: "billing", Sha256: k.SHA256[:], Sha1Twice: k.SHA1Twice[:], Rights: []string{"lock:Billing/*"}}
		if _, err := h.node.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: token})); err != nil {
			t.Fatal(err)
		}
		h.changeUser("secret")
		for call, explained := range map[string]bool{"GET_LOCK('Billing/a', 0)": true, "IS_FREE_LOCK('Billing/a')": true, "GET_LOCK('Web/a', 0)": false} {
			got := h.query("SELECT " + call)
			if !strings.HasPrefix(got, "error 1227") || strings.HasSuffix(got, "lock:Billing/* never matches. Grant lock:billing/* instead.") != explained {
				t.Errorf("%s: got %s", call, got)
			}
		}
	})
}
