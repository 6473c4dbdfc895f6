package v1_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// untilNotice is how long after a replica's last request its job certainly has the notice.
const untilNotice = 5*time.Minute + 40*time.Second

// newNightlyJob returns a job whose run of today has succeeded.
func newNightlyJob(t *testing.T) *job {
	j := newJob(t).at("11-04 02:30")
	j.succeed(nightly)
	return j
}

// loop asks about the named nightly job as the replica "host" does, for long enough to count as one.
func (j *job) loop(name string) {
	j.Helper()
	for range 4 {
		time.Sleep(4 * time.Second)
		j.srv.OK("POST", "/v1/tasks/"+name+"/due", `{"owner":"host",`+nightly+`}`)
	}
}

// wantReplicas checks the replicas in the task and in the listing. Each is "identity/owner", and "absent"
// stands for no list.
func (j *job) wantReplicas(want string, headers ...string) {
	j.Helper()
	for source, task := range map[string]map[string]any{
		"the task":    j.srv.OK("GET", "/v1/tasks/t", "", headers...),
		"the listing": parts(j.T, j.srv.OK("GET", "/v1/tasks", "", headers...), "tasks")[0],
	} {
		if got := describeReplicas(j.T, task); got != want {
			j.Errorf("%s has the replicas %q, want %q", source, got, want)
		}
	}
}

func describeReplicas(t *testing.T, task map[string]any) string {
	if task["replicas"] == nil {
		return "absent"
	}

	var names []string
	for _, replica := range parts(t, task, "replicas") {
		identity, _ := replica["identity"].(string)
		owner, _ := replica["owner"].(string)
		names = append(names, identity+"/"+owner)
	}
	return strings.Join(names, " ")
}

// taskRows returns the rows about tasks in the table of findings.
func (j *job) taskRows(headers ...string) (rows []map[string]any) {
	j.Helper()
	for _, row := range parts(j.T, j.srv.OK("GET", "/v1/findings", "", headers...), "findings") {
		if row["subject"] == "task" {
			rows = append(rows, row)
		}
	}
	return rows
}

// wantRows checks the severities and IDs of the rows about tasks.
func (j *job) wantRows(want string, headers ...string) {
	j.Helper()
	var rows []string
	for _, row := range j.taskRows(headers...) {
		rows = append(rows, fmt.Sprint(row["severity"], " ", row["id"]))
	}
	if got := strings.Join(rows, ", "); got != want {
		j.Errorf("got the findings %q, want %q", got, want)
	}
}

func TestOwnersOfReplicas(t *testing.T) {
	for name, test := range map[string]struct {
		owners []string
		status int
		want   string
	}{
		"a crontab":           {nil, 200, "absent"},
		"two owners":          {[]string{"b", "a"}, 200, "/a /b"},
		"one owner twice":     {[]string{"a", "a"}, 200, "/a"},
		"no owner":            {[]string{"", ""}, 200, "/"},
		"a false identity":    {[]string{"admin\x1fa"}, 200, "/a"},
		"two separators":      {[]string{"x\x1fadmin\x1fa"}, 400, "absent"},
		"an owner too long":   {[]string{strings.Repeat("a", 257)}, 400, "absent"},
		"a break in an owner": {[]string{"a\nb"}, 400, "absent"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newNightlyJob(t)
				for _, owner := range test.owners {
					quoted, _ := json.Marshal(owner)
					j.srv.Want(test.status, "*", "POST", "/v1/tasks/t/due", fmt.Sprintf(`{"owner":%s,%s}`, quoted, nightly))
				}
				j.wantReplicas(test.want)
			})
		})
	}
}

func TestNamesWithoutATaskLeaveRoomForOtherJobs(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIP: it sends as many requests as the roster has entries")
	}
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		for i := range 20_000 {
			j.srv.OK("POST", fmt.Sprintf("/v1/tasks/unclaimed-%d/due", i), `{"every":3600}`)
		}

		j.ask(nightly+`,"owner":"web"`, "")

		j.wantReplicas("/web")
	})
}

func TestReplicasHaveTheirVerifiedIdentities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.srv.AddToken("shop", "task:t")
		j.srv.AddToken("billing", "task:t")

		j.ask(nightly+`,"owner":"web"`, "", servertest.Bearer("shop")...)
		j.ask(nightly+`,"owner":"admin\u001fweb"`, "", servertest.Bearer("billing")...)
		j.wantReplicas("billing/web shop/web", servertest.Bearer("shop")...)
	})
}

func TestReplicaHasTheTimeOfItsLastRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.loop("t")
		time.Sleep(10 * time.Second)

		replica := parts(t, j.srv.OK("GET", "/v1/tasks/t", ""), "replicas")[0]
		if got := fmt.Sprint(replica["last_seen"]); !strings.HasPrefix(got, "2126-11-04T02:30:16") {
			t.Errorf("got the time %s", got)
		}
	})
}

func TestCallerWithoutTaskPermissionIsNoReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.srv.AddToken("reader", "read:t")
		reader := servertest.Bearer("reader")

		j.srv.Want(403, "*", "POST", "/v1/tasks/t/due", "{"+nightly+"}", reader...)
		j.wantReplicas("absent", reader...)
	})
}

func TestReplicasNeedTheReadPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.loop("t")
		j.srv.AddToken("reader", "read:t")
		j.srv.AddToken("other-team", "read:other/*")

		wantVisibleToReaderOnly := func(paths ...string) {
			t.Helper()
			for _, path := range paths {
				if body := j.srv.Get(path, servertest.Bearer("reader")...).Body; !strings.Contains(body, "host") {
					t.Errorf("%s does not show the replica to a reader: %s", path, body)
				}
				if body := j.srv.Get(path, servertest.Bearer("other-team")...).Body; strings.Contains(body, "host") {
					t.Errorf("%s shows the replica to another team: %s", path, body)
				}
			}
		}
		wantVisibleToReaderOnly("/v1/tasks/t", "/v1/tasks")

		time.Sleep(untilNotice)
		wantVisibleToReaderOnly("/v1/findings", "/v1/attention")
	})
}

func TestClaimantWithAnAccessTokenStaysAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.srv.AddToken("shop", "task:t")
		shop := servertest.Bearer("shop")

		j.ask(nightly+`,"owner":"web"`, "due=true", shop...)
		j.srv.OK("POST", "/v1/tasks/t", `{"ttl":3600,"owner":"web",`+nightly+`}`, shop...)
		time.Sleep(10 * time.Minute)
		j.wantReplicas("shop/web", shop...)
	})
}

func TestJobWithoutAReplicaGetsANotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.loop("t")

		time.Sleep(5 * time.Minute)
		j.wantReplicas("")
		j.wantRows("")

		time.Sleep(untilNotice - 5*time.Minute)
		j.wantRows("notice task_no_replica:t")
		if got := j.srv.Metric("task_finding", "task_no_replica", "t"); got != 1 {
			t.Errorf("the metric is %v", got)
		}
	})
}

func TestNoticeNamesTheLastReplicaAndTheNextRun(t *testing.T) {
	for now, nextRun := range map[string]string{
		"11-04 12:00": "The next run is at 2126-11-05 02:30:00 UTC.",
		"11-05 03:00": "The run scheduled for 2126-11-05 02:30:00 UTC is waiting.",
	} {
		synctest.Test(t, func(t *testing.T) {
			j := newNightlyJob(t)
			j.loop("t")
			time.Sleep(untilNotice)

			want := "No replica is ready to run this job. The last one, host, last asked for it at 2126-11-04 02:30:16 UTC. " + nextRun
			if got := j.at(now).taskRows()[0]["text"]; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestEachJobWithoutAReplicaHasItsOwnRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.srv.OK("POST", "/v1/tasks/u", `{"cannot_start":"busy",`+nightly+`}`)
		j.loop("t")
		j.loop("u")

		time.Sleep(untilNotice + time.Minute)
		j.wantRows("notice task_no_replica:t, notice task_no_replica:u")
	})
}

func TestNoticeStaysBesideTheOverdueError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.loop("t")
		time.Sleep(untilNotice)

		j.at("11-30 12:00").wantRows("error task_overdue:t, notice task_no_replica:t")
	})
}

func TestPausedJobNeedsNoReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		j.loop("t")
		j.srv.OK("POST", "/v1/tasks/t/pause", `{"duration":3600}`)

		time.Sleep(2 * untilNotice)
		j.wantRows("")
	})
}

func TestAttemptWithoutARequestShowsAMoveToACrontab(t *testing.T) {
	for _, test := range []struct {
		after    time.Duration
		finishes bool
		want     string
	}{
		{119 * time.Second, true, ""},
		{121 * time.Second, true, "absent"},
		{121 * time.Second, false, "absent"},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := newNightlyJob(t)
			j.loop("t")
			j.srv.Transport.CloseIdleConnections() // or the server would, just as the next request is sent
			time.Sleep(test.after)

			j.srv.OK("POST", "/v1/tasks/t/trigger", "{}")
			j.claim(nightly, "status=claimed")
			if test.finishes {
				j.complete()
			}

			time.Sleep(10 * time.Second)
			j.wantReplicas(test.want)
		})
	}
}

func TestIdleJobWritesNoLogEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newNightlyJob(t)
		before := j.srv.Backend.Status().AppliedIndex

		j.loop("t")
		time.Sleep(untilNotice)
		j.wantRows("notice task_no_replica:t")

		if after := j.srv.Backend.Status().AppliedIndex; after != before {
			t.Errorf("the log has grown from %d to %d entries", before, after)
		}
	})
}
