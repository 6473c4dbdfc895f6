package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// findingIDs returns the IDs of the rows that a caller sees.
func findingIDs(srv *servertest.Server, headers ...string) string {
	srv.T.Helper()
	var ids []string
	for _, row := range parts(srv.T, srv.OK("GET", "/v1/findings", "", headers...), "findings") {
		ids = append(ids, fmt.Sprint(row["id"]))
	}
	return strings.Join(ids, " ")
}

// failTask leaves a task failed. fields ends with a comma unless it is empty.
func failTask(srv *servertest.Server, name, fields string, headers ...string) {
	srv.T.Helper()
	claim := srv.OK("POST", "/v1/tasks/"+name, `{`+fields+`"max_attempts":1}`, headers...)
	srv.OK("POST", "/v1/tasks/"+name+"/fail", fmt.Sprintf(`{"key":%q,"error":"disk full"}`, claim["key"]), headers...)
}

// stageDeadlock makes two owners wait for each other's lock, without sessions.
func stageDeadlock(srv *servertest.Server, first, second string, headers ...string) {
	srv.OK("POST", "/v1/locks/"+first, `{"owner":"ann","ttl":3600}`, headers...)
	srv.OK("POST", "/v1/locks/"+second, `{"owner":"bob","ttl":3600}`, headers...)
	for owner, name := range map[string]string{"ann": second, "bob": first} {
		go func() {
			_, _ = srv.Request(srv.T.Context(), "POST", "/v1/locks/"+name, `{"wait":3600,"owner":"`+owner+`"}`, headers...)
		}()
	}
	synctest.Wait()
	time.Sleep(time.Minute)
}

func TestDeadlockWithoutSessionsIsNamedEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		stageDeadlock(srv, "orders", "customers")
		rows := parts(t, srv.OK("GET", "/v1/findings", ""), "findings")
		if len(rows) != 1 || fmt.Sprint(rows[0]["names"]) != "[customers orders]" {
			t.Fatalf("got %v", rows)
		}
		wantFields(t, rows[0], "kind=probable_deadlock severity=error subject=lock count=2")
		for _, path := range []string{"/v1/attention", "/v1/locks/orders", "/v1/locks/customers"} {
			body := srv.Get(path).Body
			if !strings.Contains(body, `ann waits for \"customers\", held by bob`) || !strings.Contains(body, `"long_hold"`) || strings.Contains(body, "dead.") {
				t.Errorf("%s: got %s", path, body)
			}
		}
		if all, named := srv.Metric("stuck_lock"), srv.Metric("stuck_lock", "probable_deadlock", "customers"); all != 1 || named != 1 {
			t.Errorf("got %v series, %v of them for the deadlock", all, named)
		}
	})
}

func TestCallerSeesOnlyTheFindingsThatItMayRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(c *server.Config) {
			c.IssuerCA = t.TempDir() + "/ca.pem" // expires in an hour
			servertest.WriteCertificate(t, c.IssuerCA, c.IssuerCA+".key", "ca", time.Now())
		})
		time.Sleep(30 * time.Minute) // until the certificate is due for renewal
		srv.AddToken("admin", "admin")
		srv.AddToken("web", "look:web-*")
		admin := bearer("admin")
		for _, team := range []string{"web", "db"} {
			failTask(srv, team+"-job", "", admin...)
			srv.OK("POST", "/v1/locks/"+team+"-cache", `{"ttl":1}`, admin...)
		}
		stageDeadlock(srv, "web-1", "db-1", admin...)
		if got := findingIDs(srv, admin...); !strings.HasPrefix(got, "probable_deadlock:db-1 certificate_expiring:") || !strings.HasSuffix(got, " task_failed:db-job task_failed:web-job lost_lease") {
			t.Errorf("admin sees %q", got)
		}
		if got, want := findingIDs(srv, bearer("web")...), "not_renewing:web-1 task_failed:web-job lost_lease"; got != want {
			t.Errorf("web sees %q, want %q", got, want)
		}
		for _, path := range []string{"/v1/findings", "/v1/attention", "/v1/locks/web-1"} {
			if body := srv.Get(path, bearer("web")...).Body; strings.Contains(body, "db-") || strings.Contains(body, "deadlocked") {
				t.Errorf("%s: web gets %s", path, body)
			}
		}
	})
}

func TestFailedOneTimeTasksDoNotCrowdOutAScheduledJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i := range 210 {
			name := fmt.Sprint("once-", i)
			for _, c := range []*command.Command{
				command.FromClaimTask(&command.ClaimTask{Name: name, Key: key(i), Ttl: int64(time.Hour), Keep: -1, MaxAttempts: 1}),
				command.FromFinishTask(&command.FinishTask{Name: name, Key: key(i), Failed: true}),
			} {
				if _, err := srv.Backend.Backend.Propose(t.Context(), c); err != nil {
					t.Fatal(err)
				}
			}
		}
		failTask(srv, "sync", `"every":10,`)
		time.Sleep(11 * time.Second)
		for _, c := range []struct {
			metric string
			labels []string
			want   float64
		}{
			{"task_finding", []string{"task_failed"}, 100},
			{"task_finding", []string{"task_failed", "sync"}, 1},
			{"task_finding", []string{"task_overdue", "sync"}, 1},
			{"failed_tasks", nil, 211},
			{"overdue_tasks", nil, 1},
		} {
			if got := srv.Metric(c.metric, c.labels...); got != c.want {
				t.Errorf("%s%v: got %v, want %v", c.metric, c.labels, got, c.want)
			}
		}
		if table := srv.OK("GET", "/v1/findings", ""); table["truncated"] != true || len(parts(t, table, "findings")) != 202 {
			t.Errorf("got %d rows, truncated: %v", len(parts(t, table, "findings")), table["truncated"])
		}
		wantFields(t, srv.OK("GET", "/v1/findings", ""), "truncated_groups=[task_failed/unscheduled]")

		// After a day they are one notice.
		srv.Advance(25 * time.Hour)
		srv.Apply(command.FromPoll(&command.Poll{})) // findings use the time of the last entry
		var rows []string
		for _, row := range parts(t, srv.OK("GET", "/v1/findings", ""), "findings") {
			if row["kind"] != "clock_ahead" { // Advance has left this node's clock behind
				rows = append(rows, fmt.Sprint(row["id"], " ", row["severity"]))
			}
		}
		if len(rows) > 3 || rows[len(rows)-1] != "task_failed notice" || srv.Metric("task_finding", "task_failed") > 1 {
			t.Errorf("got the rows %.200q", rows)
		}
	})
}

func TestWallClockThatIsAheadIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		setCalendar(srv, time.Now().Add(48*time.Hour))
		if got := findingIDs(srv); !strings.HasPrefix(got, "clock_ahead:") {
			t.Errorf("got %q", got)
		}
		setCalendar(srv, time.Now())
		if got := findingIDs(srv); got != "" {
			t.Errorf("after a step back: got %q", got)
		}
	})
}

// haltedNode is a node that has stopped serving since the last survey of its locks.
type haltedNode struct{ server.Backend }

func (haltedNode) ReadStale(func(*locktable.Table, uint64, time.Duration)) {}

func TestHaltedNodeDoesNotLeaveTasksOutOfItsFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		failTask(srv, "report", "")
		srv.OK("GET", "/v1/findings", "")

		srv.UseBackend(haltedNode{srv.Backend})

		for _, path := range []string{"/v1/findings", "/v1/attention"} {
			srv.Problem(503, apierr.CodeUnavailable, "GET", path, "")
		}
	})
}
