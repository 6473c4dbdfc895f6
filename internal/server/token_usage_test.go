package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// stageBusyTeam adds the access token "busy", which is near its task quota and its expiry, and uses
// a different amount of each resource.
func stageBusyTeam(srv *servertest.Server) {
	token := servertest.NewToken("busy", "busy", "lock:busy-*", "task:busy-*")
	token.Created = time.Now().AddDate(0, -1, 0).UnixNano()
	token.Expires = time.Now().Add(time.Hour).UnixNano()
	token.MaxTasks = 5
	token.MaxLocks = 20
	token.MaxWaiting = 30
	token.MaxRateLimits = 40
	token.MaxRequests = 100
	srv.PutToken(token)

	asTeam := servertest.Bearer("busy")
	for i := range 4 {
		srv.OK("POST", fmt.Sprint("/v1/tasks/busy-", i), `{"ttl":60}`, asTeam...)
	}
	for range 3 {
		srv.OK("POST", "/v1/sessions", `{"ttl":60}`, asTeam...)
	}
	for i := range 2 {
		srv.OK("POST", fmt.Sprint("/v1/locks/busy-", i), `{"ttl":60,"slots":1,"per":60}`, asTeam...)
	}
	waiter := `{"ttl":60,"slots":1,"per":60,"wait":60,"poll":0.01,"key":"` + servertest.Key(900) + `"}`
	srv.Want(202, "*", "POST", "/v1/locks/busy-0", waiter, asTeam...)
}

// wantTokenSeries checks all series of an access token, without the common prefix of their names.
// It scrapes with the access token "operator".
func wantTokenSeries(srv *servertest.Server, token string, want ...string) {
	srv.T.Helper()
	var got []string
	body := srv.Want(200, "*", "GET", "/metrics", "", servertest.Bearer("operator")...).Body
	for line := range strings.SplitSeq(body, "\n") {
		if strings.Contains(line, `token="`+token+`"`) {
			got = append(got, strings.TrimPrefix(line, "doubledutch_token_"))
		}
	}
	if !slices.Equal(got, want) {
		srv.T.Errorf("got the series\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMetricsShowOnlyWhatAnAccessTokenUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("operator", "look:*")
		expiry := float64(time.Now().Add(time.Hour).Unix())
		stageBusyTeam(srv)
		wantTokenSeries(srv, "busy",
			fmt.Sprintf(`expiry_timestamp_seconds{token="busy"} %g`, expiry),
			`finding{kind="token_expiring",token="busy"} 1`,
			`finding{kind="token_near_quota",token="busy"} 1`,
			`quota{resource="locks",token="busy"} 20`,
			`quota{resource="rate_limits",token="busy"} 40`,
			`quota{resource="tasks",token="busy"} 5`,
			`quota{resource="waiting",token="busy"} 30`,
			`throttled_requests_total{token="busy"} 0`,
			`used{resource="locks",token="busy"} 7`,
			`used{resource="rate_limits",token="busy"} 2`,
			`used{resource="sessions",token="busy"} 3`,
			`used{resource="tasks",token="busy"} 4`,
			`used{resource="waiting",token="busy"} 1`,
		)

		idle := servertest.NewToken("idle", "idle", "lock:*")
		idle.MaxLocks = 5
		idle.MaxRequests = 5
		srv.PutToken(idle)
		wantTokenSeries(srv, "idle")

		expired := servertest.NewToken("expired", "expired", "lock:*")
		expired.Expires = time.Now().Add(-25 * time.Hour).UnixNano()
		srv.PutToken(expired)
		wantTokenSeries(srv, "expired")
	})
}

func TestThrottledRequestsAreCountedAcrossAChangeOfTheQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("operator", "look:*")
		for _, quota := range []uint32{1, 2} {
			token := servertest.NewToken("team", "team", "look:*")
			token.MaxRequests = quota
			srv.PutToken(token)
			for range quota {
				srv.OK("POST", "/v1/sessions", `{"ttl":60}`, servertest.Bearer("team")...)
			}
			srv.Problem(429, apierr.CodeTooFast, "POST", "/v1/sessions", `{"ttl":60}`, servertest.Bearer("team")...)
		}
		wantTokenSeries(srv, "team", `throttled_requests_total{token="team"} 2`, `used{resource="sessions",token="team"} 3`)

		srv.RemoveToken("team")
		wantTokenSeries(srv, "team")
	})
}

func TestNoticesOfAnAccessTokenAreHiddenFromOtherTeams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("operator", "look:*")
		srv.AddToken("other", "look:other-*")
		stageBusyTeam(srv)

		for caller, want := range map[string]bool{"operator": true, "busy": true, "other": false} {
			body := srv.Want(200, "*", "GET", "/v1/findings", "", servertest.Bearer(caller)...).Body
			for _, text := range []string{"token_near_quota", "token_expiring", "busy"} {
				if strings.Contains(body, text) != want {
					t.Errorf("%s: got %s; want %q in it: %v", caller, body, text, want)
				}
			}
		}
	})
}

func TestUsageOfAnAccessTokenIsReturnedOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		if self := srv.OK("GET", "/v1/tokens/self?usage=true", ""); self["usage"] != nil {
			t.Errorf("a caller without an access token got %v", self)
		}
		srv.AddToken("operator", "admin")
		stageBusyTeam(srv)

		const usage = `"usage":{"locks":7,"waiting":1,"sessions":3,"tasks":4,"rate_limits":2}`
		for path, caller := range map[string]string{"/v1/tokens": "operator", "/v1/tokens/busy": "operator", "/v1/tokens/self": "busy"} {
			for query, want := range map[string]bool{"": false, "?usage=false": false, "?usage=true": true} {
				body := srv.Want(200, "*", "GET", path+query, "", servertest.Bearer(caller)...).Body
				if strings.Contains(body, usage) != want {
					t.Errorf("%s%s: got %s", path, query, body)
				}
			}
			srv.Want(400, "*", "GET", path+"?usage=maybe", "", servertest.Bearer(caller)...)
		}
	})
}
