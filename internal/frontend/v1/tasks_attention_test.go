package v1_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func wantListedTasks(srv *servertest.Server, only, want string) {
	srv.T.Helper()
	var names []string
	for _, task := range parts(srv.T, srv.OK("GET", "/v1/tasks?only="+only, ""), "tasks") {
		names = append(names, fmt.Sprint(task["name"]))
	}
	if got := strings.Join(names, " "); got != want {
		srv.T.Errorf("only=%s lists %q, want %q", only, got, want)
	}
}

// runWithWaiter claims a task, and lets another client wait for it. fields ends with a comma unless
// it is empty.
func runWithWaiter(srv *servertest.Server, name, fields string) {
	srv.OK("POST", "/v1/tasks/"+name, `{`+fields+`"ttl":3600,"owner":"web-1"}`)
	go func() { _, _ = srv.Request(srv.T.Context(), "POST", "/v1/tasks/"+name, `{`+fields+`"wait":3600}`) }()
	synctest.Wait()
}

// failAttempt fails the first attempt of a task that may be retried.
func failAttempt(srv *servertest.Server, name, body string) {
	claim := srv.OK("POST", "/v1/tasks/"+name, body)
	srv.OK("POST", "/v1/tasks/"+name+"/fail", fmt.Sprintf(`{"key":%q,"error":"disk full"}`, claim["key"]))
}

func TestLongTaskWithWaitersIsANoticeWithoutAMetric(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i := range 150 { // more than the cap on failed tasks, and all before "migrate"
			srv.OK("POST", fmt.Sprint("/v1/tasks/alone-", i), `{"ttl":3600}`)
		}
		runWithWaiter(srv, "migrate", "")
		runWithWaiter(srv, "scheduled", `"every":86400,`)
		time.Sleep(25 * time.Second)
		if got := findingIDs(srv); got != "" {
			t.Errorf("after 25s, got the findings %q", got)
		}

		time.Sleep(20 * time.Second)
		rows := parts(t, srv.OK("GET", "/v1/findings", ""), "findings")
		if len(rows) != 1 {
			t.Fatalf("got the findings %v", rows)
		}
		wantFields(t, rows[0], "kind=task_long_run severity=notice subject=task names=[migrate]")
		for _, path := range []string{"/v1/findings", "/v1/attention", "/v1/tasks/migrate"} {
			if body := srv.Get(path).Body; !regexp.MustCompile(`last heard from 4[\d.]+s ago, and the claim expires in 59m`).MatchString(body) {
				t.Errorf("%s: got %s", path, body)
			}
		}
		if strings.Contains(srv.Get("/metrics").Body, "task_long_run") {
			t.Error("the notice has a metric")
		}
		wantListedTasks(srv, "needs_action", "")
	})
}

func TestTaskFiltersAgreeWithTheFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		failTask(srv, "failed", "")
		failAttempt(srv, "job", `{"every":86400}`)
		failAttempt(srv, "retried", `{}`)
		runWithWaiter(srv, "retried", "")
		runWithWaiter(srv, "slow", "")
		time.Sleep(time.Minute)

		wantListedTasks(srv, "running", "retried slow")
		wantListedTasks(srv, "failed", "failed")
		wantListedTasks(srv, "needs_action", "failed job retried")
		if body := srv.Get("/v1/attention").Body; strings.Count(body, `"kind":"task_attempt_failed"`) != 2 {
			t.Errorf("want one failed attempt each for job and retried, got %s", body)
		}
	})
}
