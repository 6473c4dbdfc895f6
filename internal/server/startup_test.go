package server_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// notCaughtUp is a Backend whose node does not know its access tokens yet.
type notCaughtUp struct{ server.Backend }

func (notCaughtUp) AccessTokens() *locktable.AccessTokens { return nil }

// A node that does not know whether access tokens exist must not treat anonymous callers as
// administrators.
func TestRequestsAreRejectedUntilTokensAreKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPort(false))
		srv.UseBackend(notCaughtUp{srv.Backend})
		for _, rt := range server.RouteTable() {
			path, body, headers := requestFor(&rt)
			for _, auth := range [][]string{nil, {"Authorization", "Bearer guessed"}} {
				if a := srv.Do(rt.Method, path, body, append(headers, auth...)...); rt.Auth != httpserver.AuthNone && a.Status != 503 {
					t.Errorf("%s %s %v: %d %s", rt.Method, rt.Pattern, auth, a.Status, a.Body)
				}
			}
		}
		wantReply(t, srv.DialPort("words"), "a", string(apierr.CodeUnavailable))
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
		srv.Server.Service().SetAPIKey(servertest.CanaryAPIKey)
		srv.Want(401, "*", "GET", "/v1/locks", "")
		srv.Want(200, "*", "GET", "/v1/locks", "", servertest.Bearer(servertest.CanaryAPIKey)...)
	})
}

// lateBody is a request body that calls a function before it is first read.
type lateBody struct {
	io.Reader
	before func()
}

func (b *lateBody) Read(p []byte) (int, error) {
	if b.before != nil {
		b.before()
		b.before = nil
	}
	return b.Reader.Read(p)
}

// Permissions are checked when an operation runs, not only when its headers arrive.
func TestPermissionsAreRecheckedAfterTheBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for path, body := range map[string]string{
			"/v1/cluster/transfer": `{}`, "/v1/cluster/members": `{"promote":"n2"}`, "/v1/tokens/new": `{"rights":["admin"]}`, "/v1/locks/a": `{}`,
			"/v1/locks/a/ask": `{"reason":"x"}`, "/v1/verify": `{"name":"a","token":1}`,
		} {
			srv := servertest.Start(t)
			late := &lateBody{strings.NewReader(body), func() { srv.PutToken(servertest.NewToken("ann", servertest.OpsSecret, "admin")) }}
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, late)
			r.Host = "localhost"
			r.RemoteAddr = "127.0.0.1:5000"
			r.Header.Set("Content-Type", "application/json")
			w := httptest.NewRecorder()
			srv.Server.ServeHTTP(w, r)
			if w.Code != http.StatusUnauthorized {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
	})
}
