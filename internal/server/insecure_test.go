package server_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestInsecureWarnsEveryHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey, func(c *server.Config) {
			c.Listen = "0.0.0.0:80" // on the bubble's in-memory network
			c.Insecure = true
		})
		time.Sleep(time.Hour + time.Second)

		logs := srv.Logs.String()
		if n := strings.Count(logs, "--insecure"); n != 2 {
			t.Errorf("%d warnings at the start and after an hour, want 2", n)
		}
		if strings.Contains(logs, "can reach this address") {
			t.Errorf("the warning ignores the API key: %s", logs)
		}
	})
}

func TestAnonymousClientCreatesAnAccessTokenOnlyFromLoopback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(c *server.Config) {
			c.Listen = "0.0.0.0:80" // on the bubble's in-memory network
			c.Insecure = true
		})
		post := func(from, path, body, secret string) *httptest.ResponseRecorder {
			request := httptest.NewRequestWithContext(t.Context(), "POST", path, strings.NewReader(body))
			request.RemoteAddr = from
			request.Header.Set("Content-Type", "application/json")
			if secret != "" {
				request.Header.Set("Authorization", "Bearer "+secret)
			}
			response := httptest.NewRecorder()
			srv.Server.ServeHTTP(response, request)
			return response
		}
		const remote, local, admin = "192.0.2.7:5000", "127.0.0.1:5000", `{"rights":["admin"]}`

		if got := post(remote, "/v1/locks/a", `{}`, ""); got.Code != 200 {
			t.Errorf("a remote acquire got %d %s", got.Code, got.Body)
		}
		if got := post(remote, "/v1/tokens/guest", admin, ""); got.Code != 403 || !strings.Contains(got.Body.String(), "loopback") {
			t.Errorf("a remote anonymous client got %d %s, want 403", got.Code, got.Body)
		}

		var first struct{ Secret string }
		if got := post(local, "/v1/tokens/ann", admin, ""); json.Unmarshal(got.Body.Bytes(), &first) != nil || got.Code != 200 {
			t.Fatalf("a loopback client got %d %s", got.Code, got.Body)
		}
		if got := post(remote, "/v1/tokens/bob", admin, first.Secret); got.Code != 200 {
			t.Errorf("a remote administrator got %d %s", got.Code, got.Body)
		}
	})
}
