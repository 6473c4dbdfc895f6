package server

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// early is a Backend whose node has not found the others yet.
type early struct{ Backend }

func (early) Members(context.Context) []node.MemberStatus             { return nil }
func (early) ReadStale(func(*locktable.Table, uint64, time.Duration)) {}
func (early) Read(context.Context, func(t *locktable.Table, now locktable.Time)) error {
	return node.ErrUnavailable
}

// TestNodeThatHasNotFoundTheOthers: it says so, instead of showing an empty cluster or an empty table.
func TestNodeThatHasNotFoundTheOthers(t *testing.T) {
	d := openDoor(t)
	d.backend.Backend = early{d.backend.Backend}
	for _, path := range []string{"/v1/cluster", "/v1/locks?consistency=stale", "/v1/locks/a?consistency=stale", "/v1/locks/a"} {
		d.problem(503, apierr.CodeUnavailable, "GET", path, "")
	}
	d.want(200, "ok", "GET", "/healthz", "")
}

// unaware is a Backend whose node does not know yet who is let in.
type unaware struct{ Backend }

func (unaware) AccessToken() *locktable.AccessTokens { return nil }

// TestNobodyIsLetInUnknown: a node that does not know whether there are tokens takes nobody for an administrator.
func TestNobodyIsLetInUnknown(t *testing.T) {
	d := openDoor(t, withPort(false))
	d.useBackend(unaware{d.backend})
	for _, rt := range routeTable() {
		path, body, headers := requestFor(&rt)
		for _, auth := range [][]string{nil, {"Authorization", "Bearer guessed"}} {
			if a := d.do(rt.Method, path, body, append(headers, auth...)...); rt.Auth != httpserver.AuthNone && a.status != 503 {
				t.Errorf("%s %s %v: %d %s", rt.Method, rt.Pattern, auth, a.status, a.body)
			}
		}
	}
	hears(t, d.dialPort(), "a", string(apierr.CodeUnavailable))
	if n := d.backend.asked(); n != 0 {
		t.Errorf("%d acquires reached the table", n)
	}
	d.server.svc.SetAPIKey(plantedAPIKey)
	d.want(401, "*", "GET", "/v1/locks", "")
	d.want(200, "*", "GET", "/v1/locks", "", bearer(plantedAPIKey)...)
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
		d := openDoor(t)
		late := &lateBody{strings.NewReader(body), func() { d.admit(access("ann", opsSecret, "admin")) }}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, late)
		r.Host = "localhost"
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		d.server.ServeHTTP(w, r)
		if w.Code != http.StatusUnauthorized {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

func (*echo) SettleAccess(context.Context) {}

func (*echo) ClusterStats() node.ClusterStats { return node.ClusterStats{} }
