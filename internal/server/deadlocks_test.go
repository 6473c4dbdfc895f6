package server_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestOnlyCyclesCountAsDeadlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		session := srv.OK("POST", "/v1/sessions", `{"ttl":600}`)["id"]
		fields := fmt.Sprintf(`"session":%q,"wait":60`, session)

		srv.OK("POST", "/v1/locks/stopped", "{"+fields+"}")
		srv.Want(202, "*", "DELETE", "/v1/locks/stopped/holders?reason=hung", "")
		srv.Problem(409, apierr.CodeDeadlock, "POST", "/v1/locks/stopped", "{"+fields+"}")
		if got := srv.Metric("deadlocks_total"); got != 0 {
			t.Errorf("reentering a stopping lease counts as %v deadlocks", got)
		}

		// A multi-lock acquire is not reentrant, so the session would wait for itself.
		srv.OK("POST", "/v1/locks/own", "{"+fields+"}")
		srv.Problem(409, apierr.CodeDeadlock, "POST", "/v1/locks", `{"names":["own","other"],`+fields+"}")
		if got := srv.Metric("deadlocks_total"); got != 1 {
			t.Errorf("got %v deadlocks after one cycle", got)
		}
	})
}
