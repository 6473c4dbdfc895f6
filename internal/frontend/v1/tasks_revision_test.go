package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// revisionBody returns a claim that uses key(revision).
func revisionBody(revision int, fields string) string {
	return fmt.Sprintf(`{"key":%q,"revision":%d%s}`, key(revision), revision, fields)
}

func completeRevision(srv *servertest.Server, revision int) {
	srv.T.Helper()
	srv.OK("POST", "/v1/tasks/t/complete", `{"key":"`+key(revision)+`","result":"deployed"}`)
}

func TestRevisionsNeverGoBackwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		stream := openStreamAs(srv, "/v1/events")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(5, "")), "status=claimed revision=5")
		wantFields(t, wantEvent(srv, stream, "task_claimed", "t").data, "revision=5")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(6, "")), "status=running revision=5")
		srv.Problem(409, apierr.CodeKeyInUse, "POST", "/v1/tasks/t", `{"key":"`+key(5)+`","revision":6}`)
		completeRevision(srv, 5)

		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(4, `,"wait":60`)), "status=outdated revision=5 result=<nil>")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", `{"revision":5}`), "status=done result=deployed")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", ""), "status=done result=deployed")
		wantFields(t, srv.OK("POST", "/v1/tasks/t?revision=6", ""), "status=claimed revision=6 attempt=1")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(5, "")), "status=outdated revision=6")
		wantFields(t, parts(t, srv.OK("GET", "/v1/tasks", ""), "tasks")[0], "status=running revision=6")
	})
}

func TestNewestWaitingRevisionRunsNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/tasks/t", revisionBody(1, `,"ttl":600`))
		blocked := make(chan *servertest.Response, 1)
		go func() {
			response, err := srv.Request(t.Context(), "POST", "/v1/tasks/t", revisionBody(2, `,"wait":60`))
			if err != nil {
				response = &servertest.Response{Body: err.Error()}
			}
			blocked <- response
		}()
		srv.Await("a waiter", func(table *locktable.Table) bool {
			task, _ := table.Task("t")
			return task.Waiters == 1
		})
		const poll = `,"wait":60,"poll":0.001`
		for _, revision := range []int{4, 3} {
			wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(revision, poll)), "status=running waiting=true revision=1")
		}
		completeRevision(srv, 1)
		// Revision 4 has the claim, but outdates nothing until its client has fetched it.
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(3, poll)), "status=running revision=4 waiting=true")
		wantFields(t, srv.OK("GET", "/v1/tasks/t", ""), "queue_length=2")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(4, poll)), "status=claimed revision=4")
		wantFields(t, (<-blocked).JSON(t), "status=outdated revision=4")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(3, poll)), "status=outdated revision=4 waiting=<nil>")
	})
}

func TestReservedRevisionOutdatesOthersOnlyOnceItStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(2, `,"ttl":600`), "Task-Reserve", "true"), "status=claimed reserved=true")
		srv.OK("POST", "/v1/tasks/t/renew", `{"key":"`+key(2)+`"}`)
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(1, "")), "status=running reserved=true")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(1, `,"wait":0.001`)), "status=running reserved=true")
		srv.OK("POST", "/v1/tasks/t/renew", `{"key":"`+key(2)+`","start":true}`)
		wantFields(t, srv.OK("GET", "/v1/tasks/t", ""), "status=running reserved=<nil>")
		wantFields(t, srv.OK("POST", "/v1/tasks/t", revisionBody(1, "")), "status=outdated revision=2")
	})
}

func TestReplayedClaimDoesNotGetAnOlderResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/sessions", `{"id":"`+key(100)+`","ttl":600}`)
		srv.OK("POST", "/v1/tasks/t", revisionBody(1, `,"ttl":600`))
		claim := revisionBody(2, `,"session":"`+key(100)+`"`)
		wantFields(t, srv.OK("POST", "/v1/tasks/t", claim, "Idempotency-Key", "1"), "status=running")
		completeRevision(srv, 1)
		wantFields(t, srv.OK("POST", "/v1/tasks/t", claim, "Idempotency-Key", "1"), "status=open claimable_in=0 result=<nil>")
	})
}

func TestInvalidRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, revision := range []string{"0", "-1", "1.5", `"7"`, "9007199254740992"} {
			wantFields(t, srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/tasks/t", `{"revision":`+revision+`}`), "field=revision")
		}
		for _, other := range []string{`"every":60`, `"cron":"* * * * *"`, `"at_least":60`} {
			problem := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/tasks/t", `{"revision":1,`+other+`}`)
			if name, _, _ := strings.Cut(other, ":"); !strings.Contains(fmt.Sprint(problem["detail"]), name) {
				t.Errorf("got %q, want a message that names %s", problem["detail"], name)
			}
		}
		srv.OK("POST", "/v1/tasks/t", `{"revision":9007199254740991}`)
	})
}
