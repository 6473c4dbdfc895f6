package v1_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

func TestRetryRunsAMissedRunOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(withinAnHour)
		j.srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/settle", `{"verdict":"retry"}`)
		j.at("11-05 12:00").settle(`"verdict":"retry"`)
		j.settle(`"verdict":"retry"`)
		j.wantOverdue("An operator has asked")

		// A client of an earlier release skips the run, which leaves it to the next caller.
		j.claim(withinAnHour, "status=claimed requested=true")
		j.srv.OK("POST", "/v1/tasks/t/complete", `{"key":"`+j.key+`","result":"not run: the run of today is late"}`)
		j.fail(withinAnHour)
		j.claim(withinAnHour, "status=done skipped=true").wantOverdue("disk full")

		j.srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/settle", `{"verdict":"retry"}`)
		j.settle(fmt.Sprintf(`"verdict":"retry","token":%.0f`, j.pastRun(0)["token"]))
		j.succeed(withinAnHour)
		j.wantOverdue("")
		if run := j.pastRun(0); run["earlier_error"] != "disk full" || run["attempts"] != 2.0 || run["settled_by"] != "ada" {
			t.Errorf("the history has %v", run)
		}
	})
}

// The recovery guide relies on this too.
func TestRunThatWasDoneByHandIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(nightly)
		j.at("11-06 12:00").wantOverdue("No host has called")
		j.settle(`"verdict":"done","result":"by-hand","due":true`)
		j.claim(nightly, "status=done result=by-hand").wantOverdue("")
		j.wantHistory("succeeded missed succeeded")
		wantFields(t, j.pastRun(0), "settled_by=ada attempts=0")
		j.at("11-07 02:30").succeed(nightly)
	})
}

func TestVerdictDoneSettlesTheMissedRunAndNotTheDueOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(nightly)
		j.at("11-06 02:31").wantOverdue("No host has called")
		for range 2 {
			wantFields(t, j.srv.OK("POST", "/v1/tasks/t/settle", `{"verdict":"done"}`), "status=done scheduled=2126-11-05T02:30:00.000Z")
		}
		j.wantOverdue("")
		j.succeed(nightly)
		j.wantHistory("succeeded succeeded succeeded")
	})
}

func TestOneVerdictDoneCoversAllMissedRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(nightly)
		j.at("11-09 02:31")
		for range 3 {
			wantFields(t, j.srv.OK("POST", "/v1/tasks/t/settle", `{"verdict":"done"}`), "status=done scheduled=2126-11-08T02:30:00.000Z")
			j.wantOverdue("")
		}
		j.succeed(nightly)
		j.wantHistory("succeeded succeeded missed missed missed succeeded")
	})
}

func TestVerdictDoneAfterAFailedManualRunCancelsNoScheduledRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(nightly)
		j.at("11-04 23:00").control("trigger", "").fail(nightly)
		for _, at := range []string{"11-04 23:30", "11-05 02:31"} {
			j.at(at).srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/settle", `{"verdict":"done"}`)
		}
		j.settle(fmt.Sprintf(`"verdict":"done","token":%.0f`, j.show()["token"]))
		j.wantFindings("")
		j.succeed(nightly)
	})
}

func TestUnknownRunCanBeSettledAfterTheNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, fields := newJob(t), nightly+`,"at_most_once":true`
		j.at("11-04 02:30").claim(fields, "status=claimed")
		for range 2 {
			j.srv.Want(200, `{"status":"unknown"}`, "POST", "/v1/tasks/t/fail", `{"key":"`+j.key+`","error":"exit-code-3","unknown":true}`)
		}
		j.at("11-05 02:30").succeed(fields)
		wantFields(t, j.pastRun(1), "outcome=unknown error=exit-code-3")
		j.wantFindings("task_failed")
		j.settle(fmt.Sprintf(`"verdict":"retry","token":%.0f`, j.pastRun(1)["token"]))
		j.succeed(fields)
		j.claim(fields, "status=done").wantHistory("succeeded succeeded")
		wantFields(t, j.pastRun(1), "attempts=2 earlier_error=exit-code-3")
	})
}

// A verdict for the wrong run cancels a run that is needed, or repeats one that was done by hand.
func TestWhichRunTheVerdictDoneSettles(t *testing.T) {
	const cannotStart = nightly + `,"cannot_start":"the lock is held"`

	for name, test := range map[string]struct {
		history func(*job)
		wantDay string
	}{
		"no earlier run": {func(j *job) {
			j.at("11-06 02:30").claim(cannotStart, "status=open")
		}, "11-06"},
		"the previous run succeeded": {func(j *job) {
			j.at("11-05 02:30").succeed(nightly)
			j.at("11-06 02:31")
		}, "11-06"},
		"the previous run was a skipped first run": {func(j *job) {
			j.at("11-05 12:00").claim(cannotStart, skipped)
			j.at("11-06 02:31")
		}, "11-06"},
		"a manual run succeeded": {func(j *job) {
			j.at("11-05 02:30").succeed(nightly)
			j.at("11-05 23:00").control("trigger", "").succeed(nightly)
			j.at("11-06 02:31")
		}, "11-06"},
		"overdue, and the current run was skipped": {func(j *job) {
			j.at("11-04 02:30").succeed(withinAnHour)
			j.at("11-06 12:00").claim(withinAnHour, skipped)
		}, "11-06"},
		"overdue, and the current run can be retried": {func(j *job) {
			j.at("11-04 02:30").succeed(nightly)
			j.at("11-06 02:31").fail(nightly)
		}, "11-05"},
		"overdue, and the current run could not start": {func(j *job) {
			j.at("11-04 02:30").succeed(nightly)
			j.at("11-06 02:31").claim(cannotStart, "key=<nil>")
		}, "11-05"},
		"overdue, and the current run is running": {func(j *job) {
			j.at("11-03 02:30").succeed(nightly)
			j.at("11-06 02:31").claim(nightly, firstAttempt)
		}, "11-05"},
		"overdue, and the previous run failed": {func(j *job) {
			j.at("11-02 02:30").succeed(nightly)
			j.at("11-05 02:30").fail(nightly + `,"max_attempts":1`)
			j.at("11-06 02:31")
		}, "11-04"},
		"overdue only for the current run": {func(j *job) {
			j.at("11-05 02:30").succeed(nightly + `,"overdue_after":600`)
			j.at("11-06 12:00")
		}, "11-06"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t)
				test.history(j)
				settled := j.srv.OK("POST", "/v1/tasks/t/settle", `{"verdict":"done"}`)
				wantFields(t, settled, "scheduled=2126-"+test.wantDay+"T02:30:00.000Z")
			})
		})
	}
}

func TestVerdictDoneAfterAnUnknownManualRunCancelsNoScheduledRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, fields := newJob(t), nightly+`,"at_most_once":true`
		j.at("11-04 02:30").succeed(fields)
		j.at("11-04 23:00").control("trigger", "").claim(fields, "status=claimed manual=true")
		j.srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+j.key+`","unknown":true}`)

		j.at("11-05 02:31").srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/settle", `{"verdict":"done"}`)
		j.succeed(fields)
	})
}

func TestVerdictDoneDoesNotHideAHungAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").claim(nightly, firstAttempt)
		j.at("11-07 02:31").srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/settle", `{"verdict":"done"}`)
		j.wantOverdue("has been running")
	})
}
