package server_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// notCaughtUp is a Backend whose node does not know yet who is let in.
type notCaughtUp struct{ server.Backend }

func (notCaughtUp) AccessToken() *locktable.AccessTokens { return nil }

// TestNobodyIsLetInUnknown: a node that does not know whether there are tokens takes nobody for an administrator.
func TestNobodyIsLetInUnknown(t *testing.T) {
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
		t.Errorf("%d acquires reached the table", n)
	}
	srv.Server.Service().SetAPIKey(servertest.CanaryAPIKey)
	srv.Want(401, "*", "GET", "/v1/locks", "")
	srv.Want(200, "*", "GET", "/v1/locks", "", servertest.Bearer(servertest.CanaryAPIKey)...)
}

// lateBody is the body of a request. Before it arrives, something happens.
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

// TestOrdersAreCheckedAgain: who may give an order is settled when it is carried out, and not when its header has arrived.
func TestOrdersAreCheckedAgain(t *testing.T) {
	for path, body := range map[string]string{
		"/v1/cluster/transfer": `{}`, "/v1/cluster/members": `{"promote":"n2"}`, "/v1/tokens/new": `{"rights":["admin"]}`, "/v1/locks/a": `{}`,
		"/v1/locks/a/ask": `{"reason":"x"}`, "/v1/verify": `{"name":"a","token":1}`,
	} {
		srv := servertest.Start(t)
		late := &lateBody{strings.NewReader(body), func() { srv.PutToken(servertest.NewToken("ann", servertest.OpsSecret, "admin")) }}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, late)
		r.Host = "localhost"
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		srv.Server.ServeHTTP(w, r)
		if w.Code != http.StatusUnauthorized {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
