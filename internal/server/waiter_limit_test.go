package server_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestWaiterLimitRejectsOnlyNewWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(config *server.Config) { config.MaxWaiters = 1 })
		session := `"session":"` + servertest.Key(1) + `"`
		srv.OK("POST", "/v1/sessions", `{"id":"`+servertest.Key(1)+`"}`)
		srv.OK("POST", "/v1/locks/held", `{`+session+`}`)
		srv.OK("POST", "/v1/locks/semaphore", `{"slots":2}`)
		srv.OK("POST", "/v1/tasks/running", "")

		// A task that is not running has a waiter during its retry delay.
		claim := srv.OK("POST", "/v1/tasks/delayed", `{"retry_delay":60}`)
		srv.OK("POST", "/v1/tasks/delayed/fail", fmt.Sprintf(`{"key":%q}`, claim["key"]))
		srv.OK("POST", "/v1/tasks/delayed", `{"wait":60,"poll":0.1,"key":"`+servertest.Key(3)+`"}`)

		// One waiter is between two long polls while another fills the limit.
		poll := `{"wait":60,"poll":0.1,"key":"` + servertest.Key(2) + `"}`
		srv.Want(202, "*", "POST", "/v1/locks/held", poll)
		go func() { _, _ = srv.Request(t.Context(), "POST", "/v1/locks/held", `{"wait":10}`) }()
		srv.AwaitWaiters("held", 2)
		synctest.Wait()
		if got := srv.Metric("capacity_used", "waiting_requests"); got != 1 {
			t.Errorf("the gauge is %v, want 1", got)
		}
		if findings := fmt.Sprint(srv.OK("GET", "/v1/findings", "")); !strings.Contains(findings, "100% of the limit on waiting requests") {
			t.Errorf("the findings do not report the limit: %s", findings)
		}

		for _, test := range []struct{ path, body string }{
			{"/v1/locks/held", `{"wait":1}`},
			{"/v1/locks", `{"wait":1,"names":["free","held"]}`},
			{"/v1/tasks/running", `{"wait":1}`},
			{"/v1/tasks/delayed", `{"wait":1}`},
		} {
			problem := srv.Problem(429, apierr.CodeTooManyWaiters, "POST", test.path, test.body)
			if detail, _ := problem["detail"].(string); !strings.Contains(detail, "--max-waiters") {
				t.Errorf("the error does not name the flag: %s", detail)
			}
		}
		if got := srv.Metric("refusals_total", "too_many_waiters"); got != 4 {
			t.Errorf("%v rejections were counted, want 4", got)
		}

		srv.Want(202, "*", "POST", "/v1/locks/held", poll)
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/held", "")
		srv.OK("POST", "/v1/locks/free", `{"wait":1}`)
		srv.OK("POST", "/v1/locks/semaphore", `{"wait":1,"slots":2}`)
		srv.OK("POST", "/v1/locks/held", `{"wait":1,`+session+`}`)
		srv.OK("POST", "/v1/locks", `{"wait":1,"any":["held","spare"]}`)
		srv.OK("POST", "/v1/tasks/new", `{"wait":1}`)

		time.Sleep(10 * time.Second) // the other wait ends
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/held", `{"wait":1}`)
	})
}

// laggingNode is a follower that has not applied the entries since stale was current.
type laggingNode struct {
	server.Backend
	stale *locktable.Table
}

func (n laggingNode) ReadStale(view func(*locktable.Table, uint64, time.Duration)) {
	view(n.stale, 0, 0)
}

func TestWaiterLimitGrantsALockThatALaggingNodeStillSeesHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		beforeRelease := servertest.Start(t)
		beforeRelease.OK("POST", "/v1/locks/released", "")
		var stale *locktable.Table
		beforeRelease.Backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { stale = table })

		srv := servertest.Start(t, func(config *server.Config) { config.MaxWaiters = 1 })
		srv.UseBackend(laggingNode{srv.Backend, stale})
		srv.OK("POST", "/v1/locks/held", "")
		go func() { _, _ = srv.Request(t.Context(), "POST", "/v1/locks/held", `{"wait":10}`) }()
		synctest.Wait()

		srv.OK("POST", "/v1/locks/released", `{"wait":1}`)
	})
}
