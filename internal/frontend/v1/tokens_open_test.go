package v1_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// The server contacts an issuer only when a client presents one of its OIDC tokens, which none does
// in this file.
const publicIssuer = "https://gitlab.com"

var asAPIKey = servertest.Bearer(servertest.CanaryAPIKey)

func TestUnsafeClaimsAreRejected(t *testing.T) {
	for name, test := range map[string]struct{ claims, want string }{
		"no owner":              {`{"ref":"main"}`, "require the claim project_path"},
		"wildcard in the owner": {`{"project_path":"acme*"}`, "require the claim project_path"},
		"one open value":        {`{"project_path":["acme/web","*"]}`, "require the claim project_path"},
		"star in the middle":    {`{"project_path":"acme/*/web"}`, "has a * before its end"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, servertest.WithAPIKey)
				withClaims := func(claims string) string {
					return `{"rights":["lock:*"],"issuer":"` + publicIssuer + `","claims":` + claims + `}`
				}
				srv.OK("POST", "/v1/tokens/ci", withClaims(`{"project_path":"acme/*"}`), asAPIKey...)

				for _, path := range []string{"/v1/tokens/new", "/v1/tokens/ci/change"} {
					problem := srv.Problem(400, apierr.CodeInvalidField, "POST", path, withClaims(test.claims), asAPIKey...)
					if detail, _ := problem["detail"].(string); !strings.Contains(detail, test.want) {
						t.Errorf("%s: got %q, want %q in it", path, detail, test.want)
					}
				}
			})
		})
	}
}

// storeOIDCToken stores an access token without the checks of the API.
func storeOIDCToken(srv *servertest.Server, name, project string) {
	srv.PutToken(&command.AccessToken{
		Name:   name,
		Rights: []string{"lock:*"},
		Issuer: publicIssuer,
		Claims: []*command.Claimed{{Name: "project_path", Values: []string{project}}},
	})
}

func TestStoredOpenAccessTokenIsAnErrorUntilItIsRepairedOrRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		storeOIDCToken(srv, "ci", "acme*")
		storeOIDCToken(srv, "old", "*")
		findings := func() string { return srv.Want(200, "*", "GET", "/v1/findings", "", asAPIKey...).Body }

		srv.OK("GET", "/v1/tokens/ci", "", asAPIKey...)
		if got := findings(); !strings.Contains(got, `"token_open"`) || !strings.Contains(got, `"severity":"error"`) {
			t.Errorf("got the findings %s, want the error token_open", got)
		}
		if got := srv.Metric("token_finding", "token_open", "ci"); got != 1 {
			t.Errorf("the gauge is %v, want 1", got)
		}

		srv.OK("POST", "/v1/tokens/ci/change", `{"claims":{"project_path":"acme/*"}}`, asAPIKey...)
		srv.OK("DELETE", "/v1/tokens/old", "", asAPIKey...)
		time.Sleep(time.Minute) // findings are cached
		if got := findings(); strings.Contains(got, "token_open") {
			t.Errorf("got the findings %s after the repair", got)
		}
	})
}

func TestStoredOpenAccessTokenIsNoAdministrator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secret = auth.SecretPrefix + "secret"
		hashes := auth.HashKey(secret)
		srv := servertest.Start(t)
		srv.PutToken(&command.AccessToken{
			Name:      "ops",
			Rights:    []string{"admin"},
			Sha256:    hashes.SHA256[:],
			Sha1Twice: hashes.SHA1Twice[:],
			Expires:   time.Now().Add(time.Hour).UnixNano(),
		})
		srv.PutToken(&command.AccessToken{
			Name:   "ci",
			Rights: []string{"admin"},
			Issuer: publicIssuer,
			Claims: []*command.Claimed{{Name: "ref", Values: []string{"main"}}},
		})

		srv.Problem(409, apierr.CodeRefused, "DELETE", "/v1/tokens/ops", "", servertest.Bearer(secret)...)
	})
}

func TestStoredStarInAClaimDoesNotBlockOtherChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		storeOIDCToken(srv, "ci", "acme/*/web")

		srv.OK("POST", "/v1/tokens/ci/change", `{"max_locks":5}`, asAPIKey...)
	})
}
