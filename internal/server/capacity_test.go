package server_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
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
