package v1_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestWhichPermissionsRenewAndReleaseByKey(t *testing.T) {
	const task, lock = "/v1/tasks/web", "/v1/locks/web"
	for _, test := range []struct {
		held, permission string
		want             int
	}{
		{task, "task:web", 200},
		{task, "lock:web", 200},
		{task, "lock:pay", 200},
		{task, "task:pay", 403},
		{task, "read:*", 403},
		{lock, "lock:web", 200},
		{lock, "task:web", 403},
	} {
		t.Run(test.permission+" on "+test.held, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				body := `{"key":"` + key(1) + `"}`
				srv.OK("POST", test.held, body)
				srv.AddToken("team", test.permission)

				headers := append(servertest.Bearer("team"), "Lock-Key", key(1))
				srv.Want(test.want, "*", "POST", "/v1/holds/renew", body, headers...)
				srv.Want(test.want, "*", "DELETE", "/v1/holds", "", headers...)
			})
		})
	}
}

func TestTaskPermissionIsEnoughForAWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("team", "task:web")
		team := servertest.Bearer("team")
		holder, leaving, staying := key(1), key(2), key(3)
		for _, lockKey := range []string{holder, leaving, staying} {
			srv.OK("POST", "/v1/tasks/web", `{"key":"`+lockKey+`",`+shortPoll+`}`, team...)
		}

		srv.OK("DELETE", "/v1/holds", "", append(team, "Lock-Key", leaving)...)
		srv.OK("POST", "/v1/tasks/web/fail", `{"key":"`+holder+`"}`, team...)

		// This read also writes, because it is the first response that shows the grant.
		if got := srv.OK("GET", "/v1/holds", "", append(team, "Lock-Key", staying)...); got["held"] != true {
			t.Errorf("the remaining waiter got %v, want the task", got)
		}
	})
}

// The waiter is granted another lock of its pool between the look-up of its key and the release.
func TestReleaseByKeyFreesALockThatAPoolHasJustGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, `"ttl":600`)
		srv.Hold("b", 2, `"ttl":600`)
		srv.Want(202, "*", "POST", "/v1/locks", `{"any":["a","b"],"key":"`+key(3)+`",`+shortPoll+`}`)
		var overtaken atomic.Bool
		srv.UseBackend(beforePropose{srv.Backend, func() {
			if !overtaken.Swap(true) {
				srv.OK("DELETE", "/v1/locks/b", "", "Lock-Key", key(2))
			}
		}})

		srv.OK("DELETE", "/v1/holds", "", "Lock-Key", key(3))
		wantFields(t, srv.OK("GET", "/v1/locks/b", ""), "held=false")
	})
}
