package v1_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// slowFollowers is a backend whose other nodes need a second to learn of a change to the access tokens.
type slowFollowers struct{ server.Backend }

func (b slowFollowers) SyncAccessTokens(ctx context.Context) {
	time.Sleep(time.Second)
	b.Backend.SyncAccessTokens(ctx)
}

func TestChangeOfAnAccessTokenIsConfirmedOnlyOnceAllNodesHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		srv.UseBackend(slowFollowers{srv.Backend})

		for _, change := range []struct{ method, path, body string }{
			{"POST", "/v1/tokens/web", `{"rights":["lock:*"]}`},
			{"POST", "/v1/tokens/web/change", `{"rights":["lock:web/*"]}`},
			{"POST", "/v1/tokens/web/rotate", ""},
			{"DELETE", "/v1/tokens/web", ""},
		} {
			start := time.Now()
			srv.OK(change.method, change.path, change.body, bearer(servertest.CanaryAPIKey)...)
			if time.Since(start) < time.Second {
				t.Errorf("%s %s did not wait for the other nodes", change.method, change.path)
			}
		}
	})
}

// That time tells an access token from a revoked one with the same name.
func TestAccessTokenRecordsWhenItWasCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		want := time.Now().UnixNano()

		createToken(srv, "web", `"rights":["lock:*"]`, bearer(servertest.CanaryAPIKey))

		if got := srv.Backend.AccessTokens().All[0].GetCreated(); got != want {
			t.Errorf("got the time %d, want %d", got, want)
		}
	})
}
