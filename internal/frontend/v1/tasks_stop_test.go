package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

const stopError = "stopped by ada: it hangs"

// stop stops the running attempt, and requires the given status.
func (j *job) stop(status int, fields string) *job {
	j.Helper()
	body := `{"owner":"ada","reason":"it hangs","token":` + servertest.FencingToken(j.show()) + fields + `}`
	j.srv.Want(status, "*", "POST", "/v1/tasks/t/stop", body)
	return j
}

// report sends the claimant's report of a failure.
func (j *job) report(fields string) {
	j.Helper()
	j.srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+j.key+`","error":"cancelled"`+fields+`}`)
}

// Each row is one of the manual's table. The attempt starts at 02:30.
func TestWhatFollowsAStoppedAttempt(t *testing.T) {
	const atMostOnce = `,"at_most_once":true`
	fails := func(j *job) { j.stop(202, "").report("") }
	isLost := func(j *job) { j.stop(200, `,"now":true`) }

	for name, row := range map[string]struct {
		terms   string
		stop    func(*job)
		outcome string // of the stopped run
		next    string // the response to a claim after the retry delay
	}{
		"attempts left": {"", fails, "open", "status=claimed attempt=2"},
		"success is reported": {"", func(j *job) {
			j.stop(202, "").srv.Problem(409, apierr.CodeNotClaimant, "POST", "/v1/tasks/t/complete", `{"key":"`+j.key+`"}`)
		}, "open", "status=claimed attempt=2"},
		"at most once":                    {atMostOnce, isLost, "unknown", "status=unknown"},
		"at most once, but nothing done":  {atMostOnce, fails, "open", "status=claimed attempt=2"},
		"last attempt":                    {`,"max_attempts":1`, fails, "failed", "status=failed"},
		"paused job":                      {"", func(j *job) { isLost(j.control("pause", "")) }, "failed", skipped},
		"outlasted the next time":         {"", func(j *job) { isLost(j.at("11-05 02:40")) }, "failed", "status=claimed attempt=1"},
		"code that cannot be interrupted": {"", outlastsItsClaim, "open", "status=claimed attempt=2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j, terms := newJob(t), nightly+`,"retry_delay":60`+row.terms
				j.at("11-04 02:30").claim(terms, "status=claimed")

				row.stop(j)

				runs := parts(t, j.srv.OK("GET", "/v1/tasks/t/history", ""), "runs")
				stopped := runs[len(runs)-1]
				if stopped["outcome"] != row.outcome || stopped["error"] != stopError || j.show()["error"] != stopError {
					t.Errorf("got the run %v and the task %v, want the outcome %s and the operator's error", stopped, j.show(), row.outcome)
				}
				if row.outcome == "open" {
					j.claim(terms, "status=open")
				}
				j.srv.Advance(time.Minute)
				j.claim(terms, row.next)
			})
		})
	}
}

// outlastsItsClaim stops an attempt whose claimant can neither report nor renew.
func outlastsItsClaim(j *job) {
	j.stop(202, "").srv.Problem(409, apierr.CodeNotClaimant, "POST", "/v1/tasks/t/renew", `{"key":"`+j.key+`"}`)
	j.srv.Advance(59 * time.Minute)
	j.claim(nightly, "status=running")
	j.srv.Advance(time.Minute)
	j.claim(nightly+`,"retry_delay":60`, "status=open")
}

func TestStoppedReservationIsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, terms := newJob(t), nightly+`,"max_attempts":1,"retry_delay":60`
		j.at("11-03 02:30").succeed(terms) // a job that has never run would keep no record
		wantFields(t, j.at("11-04 02:30").srv.OK("POST", "/v1/tasks/t", "{"+terms+"}", "Task-Reserve", "true"), "reserved=true")

		j.stop(200, `,"now":true`)

		wantFields(t, j.show(), "status=open attempt=0 error=<nil>")
		j.claim(terms, "status=claimed attempt=1")
	})
}

func TestStopReplacesTheClaimantsErrorButNotItsOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").claim(nightly+`,"max_attempts":1`, "status=claimed").stop(202, "")
		wantStopping(t, j.show(), "map[by:ada reason:it hangs]")

		j.report(`,"output":"row17"`)

		wantFields(t, j.show(), "status=failed output=row17")
		if findings := fmt.Sprint(j.show()["attention"]); !strings.Contains(findings, stopError) {
			t.Errorf("the findings lack the operator's reason: %s", findings)
		}
	})
}

func TestInvalidStopChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/v1/tasks/t/stop"
		j := newJob(t).claim(`"keep":-1`, "status=claimed token=1")

		for body, field := range map[string]string{
			`{"reason":"r"}`:                        "token",
			`{"reason":"r","token":0}`:              "token",
			`{"reason":"r","token":"1"}`:            "token",
			`{"token":1}`:                           "reason",
			`{"token":1,"reason":""}`:               "reason",
			`{"token":1,"reason":"a\nb"}`:           "reason",
			`{"token":1,"reason":"r","now":"yes"}`:  "now",
			`{"token":1,"reason":"r","duration":1}`: "duration",

			`{"token":1,"reason":"` + strings.Repeat("r", 201) + `"}`:             "reason",
			`{"token":1,"reason":"r","owner":"` + strings.Repeat("o", 9e3) + `"}`: "owner",
		} {
			wantFields(t, j.srv.Want(400, "*", "POST", path, body).JSON(t), "field="+field)
		}
		j.reject("stop", `{"token":2,"reason":"r","now":true}`, "The task is running attempt 1 with fencing token 1.")
		j.srv.Problem(404, apierr.CodeNoTask, "POST", "/v1/tasks/other/stop", `{"token":1,"reason":"r"}`)

		j.complete()
		j.srv.Problem(409, apierr.CodeTaskChanged, "POST", path, `{"token":1,"reason":"r"}`)
		wantFields(t, j.show(), "status=done result=ok")
	})
}

func TestAuditLogRecordsAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, admin := servertest.StartAudited(t), bearer(servertest.CanaryAPIKey)
		srv.OK("POST", "/v1/tasks/job", "", admin...)

		srv.Want(202, "*", "POST", "/v1/tasks/job/stop", `{"token":1,"reason":"hangs","owner":"ann"}`, admin...)
		srv.WantLastLine(audit.Line{
			Action: "stop_task", Name: "job", Detail: "fencing token 1, stopping", Who: "api key", Owner: "ann", Reason: "hangs",
			Protocol: "http", Outcome: "done",
		})

		srv.Want(200, `{"stopped":true}`, "POST", "/v1/tasks/job/stop", `{"token":1,"reason":"dead","now":true}`, admin...)
		srv.WantLastLine(audit.Line{
			Action: "stop_task", Name: "job", Detail: "fencing token 1", Who: "api key", Owner: "an operator", Reason: "dead",
			Protocol: "http", Outcome: "done",
		})
	})
}
