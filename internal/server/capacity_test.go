package server_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestCapacityGauges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		limits := locktable.DefaultSettings()
		limits.MaxTextBytes, limits.MaxTasks, limits.MaxLocks, limits.MaxClaims, limits.MaxSessions = 1000, 20, 30, 40, 50
		srv.Apply(command.FromConfigure(&command.Configure{Settings: limits}))
		for _, path := range []string{"tasks/a", "tasks/b", "locks/c", "locks/d", "locks/e", "sessions"} {
			srv.OK("POST", "/v1/"+path, `{"ttl":60,"owner":"o"}`)
		}
		const text = 5 + 6 + 2*locktable.KeyLen // names, owners, and a lock key in each task record
		for resource, want := range map[string][2]float64{
			"text_bytes": {text, 1000}, "tasks": {2, 20}, "locks": {3, 30}, "leases_and_waiters": {5, 40}, "sessions": {1, 50},
		} {
			if got := [2]float64{srv.Metric("capacity_used", resource), srv.Metric("capacity_limit", resource)}; got != want {
				t.Errorf("%s: got use and limit %v, want %v", resource, got, want)
			}
		}
	})
}

func TestNearLimitIsShownOnlyToReadersOfAllNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		limits := locktable.DefaultSettings()
		limits.MaxTasks = 1
		srv.Apply(command.FromConfigure(&command.Configure{Settings: limits}))
		srv.OK("POST", "/v1/tasks/team-a", "")
		srv.AddToken("operator", "look:*")
		srv.AddToken("team", "look:team-*")
		for caller, want := range map[string]bool{"operator": true, "team": false} {
			body := srv.Want(200, "*", "GET", "/v1/findings", "", servertest.Bearer(caller)...).Body
			if strings.Contains(body, `"kind":"near_server_limit"`) != want {
				t.Errorf("%s: got %s", caller, body)
			}
		}
	})
}

func TestFullLockTableNamesItsFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		limits := locktable.DefaultSettings()
		limits.MaxLocks = 1
		srv.Apply(command.FromConfigure(&command.Configure{Settings: limits}))
		srv.Acquire("a")

		detail, _ := srv.Problem(429, apierr.CodeTooManyLocks, "POST", "/v1/locks/b", "")["detail"].(string)
		if !strings.Contains(detail, "allows 1. ") || !strings.Contains(detail, "--max-locks") || !strings.Contains(detail, "memory") {
			t.Errorf("got the error %q", detail)
		}
		if body := srv.Get("/v1/findings").Body; !strings.Contains(body, "100% of the limit on locks (--max-locks)") {
			t.Errorf("got the findings %s", body)
		}
	})
}

func TestConnectionsAreReportedNearTheirLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(cfg *server.Config) {
			cfg.MaxConnections = 100
			cfg.MaxConnectionsPerIP = -1
		})
		for others := 1; others <= 80; others++ {
			srv.Dial()
			if others < 79 {
				continue
			}

			synctest.Wait()
			body := srv.Get("/v1/findings").Body
			if isReported := strings.Contains(body, "of the limit on connections (--max-connections)"); isReported != (others == 80) {
				t.Errorf("with %d other connections, got the findings %s", others, body)
			}
		}
		if used, limit := srv.Metric("capacity_used", "connections"), srv.Metric("capacity_limit", "connections"); used != 81 || limit != 100 {
			t.Errorf("the gauges show %v of %v connections", used, limit)
		}
	})
}
