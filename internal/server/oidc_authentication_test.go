package server_test

import (
	"encoding/base64"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func from(i *issuertest.Issuer, name, claim, value string, permissions ...string) *command.AccessToken {
	return &command.AccessToken{Name: name, Rights: permissions, Issuer: i.URL, Claims: []*command.Claimed{{Name: claim, Values: []string{value}}}}
}

func TestOIDCAuthentication(t *testing.T) {
	prereq.RealTime(t)
	issuer, untrusted := issuertest.New(t), issuertest.New(t)
	srv := servertest.Start(t, func(c *server.Config) { c.APIKey, c.IssuerCA = servertest.CanaryAPIKey, issuer.CA })
	bearer := func(claims map[string]any) []string {
		return []string{"Authorization", "Bearer " + issuer.Sign(t, claims)}
	}
	web := map[string]any{"repository": "acme/web", "sub": "repo:acme/web\x1fforged"}
	srv.Want(401, "*", "GET", "/getLock/web-1", "", bearer(web)...)
	srv.PutToken(from(issuer, "b-all", "repository", "acme/*", "lock:all-*"))
	srv.PutToken(from(issuer, "a-web", "repository", "acme/web", "lock:web-*"))

	srv.Want(200, "*", "GET", "/getLock/web-1", "", bearer(web)...)
	srv.Want(403, "*", "GET", "/getLock/all-1", "", bearer(web)...) // the first matching access token by name applies
	srv.Want(200, "*", "GET", "/getLock/all-1", "", bearer(map[string]any{"repository": "acme/app"})...)
	srv.Await("the identity of the holder", func(tb *locktable.Table) bool {
		l, _ := tb.Lock("web-1", 1)
		return len(l.Holders) == 1 && l.Holders[0].Owner == locktable.Verified("a-web repo:acme/web\uFFFDforged", "")
	})
	good := issuer.Sign(t, web)
	srv.Want(200, "*", "GET", "/getLock/web-2?auth="+url.QueryEscape(good), "")
	srv.Want(200, "*", "LOCK", "/terraform/web-3", `{"ID":"1"}`, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("ci:"+good)))

	for says, claims := range map[string]map[string]any{
		`its audience is \"other\", not \"doubledutch\"`: {"repository": "acme/web", "aud": "other"},
		`its claim repository is \"evil/web\"`:           {"repository": "evil/web"},
		`its claim repository is missing`:                {},
		`it expired at`:                                  {"repository": "acme/web", "exp": time.Now().Unix() - 1},
		`its issuer is \"` + untrusted.URL:               {"iss": untrusted.URL},
	} {
		if a := srv.Get("/v1/locks?prefix=none", bearer(claims)...); a.Status != 401 || !strings.Contains(a.Body, says) {
			t.Errorf("%s: %d %s", says, a.Status, a.Body)
		}
	}
	branch := from(issuer, "c-web-main", "repository", "acme/web", "lock:web-*")
	branch.Audience, branch.Claims = "deploy", append(branch.Claims, &command.Claimed{Name: "ref", Values: []string{"refs/heads/main"}})
	srv.PutToken(branch)
	for says, claims := range map[string]map[string]any{
		`rejected: its claim ref is \"refs/heads/dev\", which no access token accepts.`: {"repository": "acme/web", "ref": "refs/heads/dev", "aud": "deploy"},
		`its audience is \"x\", not \"deploy\".`:                                        {"repository": "acme/web", "ref": "refs/heads/main", "aud": "x"},
	} {
		if a := srv.Get("/v1/locks?prefix=none", bearer(claims)...); a.Status != 401 || !strings.Contains(a.Body, says) {
			t.Errorf("%s: %d %s", says, a.Status, a.Body)
		}
	}
	app := from(issuer, "d-app", "repository", "acme2/app", "lock:app-*")
	app.Audience = "app"
	srv.PutToken(app)
	// The error mentions only the audience: the branch and the repository mismatch only other
	// access tokens.
	if a := srv.Get("/v1/locks?prefix=none", bearer(map[string]any{"repository": "acme2/app", "ref": "refs/heads/dev"})...); !strings.Contains(a.Body, `rejected: its audience is \"doubledutch\", not \"app\".`) {
		t.Errorf("unexpected result: %d %s", a.Status, a.Body)
	}
	srv.RemoveToken("d-app")
	srv.RemoveToken("c-web-main")
	srv.PutToken(from(untrusted, "c-down", "sub", "*", "lock:*"))
	untrusted.Close()
	if a := srv.Get("/v1/locks?prefix=none", "Authorization", "Bearer "+untrusted.Sign(t, map[string]any{"sub": "x"})); a.Status != 503 || !strings.Contains(a.Body, "cannot be reached") {
		t.Errorf("unexpected result: %d %s", a.Status, a.Body)
	}

	issuer.Close()
	srv.Want(200, "*", "GET", "/getLock/web-4", "", bearer(web)...)
	srv.Want(200, "*", "GET", "/getLock/web-5", "", "Authorization", "Bearer "+good)
	srv.RemoveToken("a-web")
	srv.Want(403, "*", "GET", "/getLock/web-6", "", "Authorization", "Bearer "+good) // it now matches b-all
	srv.RemoveToken("b-all")
	srv.Want(401, "*", "GET", "/getLock/web-6", "", "Authorization", "Bearer "+good)
}

// BenchmarkCachedOIDCToken authenticates a previously verified token of the size that GitHub
// issues. Compare it with BenchmarkPairsOverHTTP in package server, which measures two requests.
func BenchmarkCachedOIDCToken(b *testing.B) {
	issuer := issuertest.New(b)
	n, err := node.Open(b.Context(), node.Config{})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close() }()
	issuers, err := oidc.New(oidc.Config{CA: issuer.CA, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	if _, err := n.Propose(b.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: from(issuer, "ci", "sub", "*", "lock:*")})); err != nil {
		b.Fatal(err)
	}
	token := issuer.Sign(b, map[string]any{"sub": "repo:acme/web", "more": strings.Repeat("x", 1000)})
	a := auth.New(n.AccessTokens)
	a.SetIssuers(issuers)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := a.Identify(token); err != nil {
			b.Fatal(err)
		}
	}
}
