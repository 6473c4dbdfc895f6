package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// test/cases/task-states.json has the states of tasks. This file has the conclusions that need a
// calendar, or that only the API shows.

// lax is a job that becomes overdue only after ten days.
const lax = withinAnHour + `,"overdue_after":864000`

// settleAsConcluded gives a verdict for the run in to_settle, which must have the given fields.
func (j *job) settleAsConcluded(want, verdict string) {
	j.Helper()
	run := part(j.T, j.show(), "to_settle")
	wantFields(j.T, run, want)

	body := `{"verdict":"` + verdict + `"`
	if token, hasToken := run["fencing_token"].(float64); hasToken {
		body += fmt.Sprintf(`,"token":%.0f`, token)
	}
	if settled := j.srv.OK("POST", "/v1/tasks/t/settle", body+"}"); run["scheduled"] != nil {
		wantFields(j.T, settled, fmt.Sprint("scheduled=", run["scheduled"]))
	}
}

func (j *job) giveUpReservation(fields string) {
	j.Helper()
	reserved := j.srv.OK("POST", "/v1/tasks/t", `{"owner":"idle-host",`+fields+`}`, "Task-Reserve", "true")
	j.srv.OK("POST", "/v1/tasks/t/fail", fmt.Sprintf(`{"key":%q,"error":"the lock is busy"}`, reserved["key"]))
}

func TestJobIsUnknownUntilEachUnknownRunIsSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").lose(nightlyAtMostOnce)
		j.at("11-05 02:30").lose(nightlyAtMostOnce)
		j.at("11-06 02:30").succeed(nightlyAtMostOnce)

		for _, day := range []string{"05", "04"} {
			wantFields(t, j.show(), "status=done state=unknown")
			wantListedTasks(j.srv, "failed", "t")
			j.settleAsConcluded("outcome=unknown scheduled=2126-11-"+day+"T02:30:00.000Z", "done")
		}
		wantFields(t, j.show(), "state=done to_settle=<nil>")
		wantListedTasks(j.srv, "failed", "")
	})
}

// No verdict could clear that state.
func TestUnknownRevisionCountsOnlyUntilAHigherOneStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.lose(`"revision":1,"at_most_once":true`)
		wantFields(t, part(t, j.show(), "to_settle"), "outcome=unknown revision=1")

		j.succeed(`"revision":2,"at_most_once":true`)
		wantFields(t, j.show(), "state=done to_settle=<nil>")
	})
}

func TestRunToSettleIsAcceptedAndLeavesNothingToSettle(t *testing.T) {
	const monday = " scheduled=2126-11-04T02:30:00.000Z"
	for name, row := range map[string]struct {
		story func(j *job)
		want  string
	}{
		"a task that runs once": {func(j *job) { j.fail(`"max_attempts":1`) }, "outcome=failed scheduled=<nil>"},
		"a pending retry":       {func(j *job) { j.fail(nightly) }, "outcome=open" + monday},
		"a failure before a skipped run": {func(j *job) {
			j.fail(lax)
			j.at("11-05 09:00").claim(lax, skipped)
		}, "outcome=failed" + monday},
		"a failed manual run": {func(j *job) {
			j.succeed(nightly)
			j.at("11-04 09:00").control("trigger", "").fail(nightly)
		}, "outcome=failed manual=true"},
		"a missed run": {func(j *job) {
			j.succeed(nightly)
			j.at("11-06 09:00")
		}, "outcome=missed fencing_token=<nil> scheduled=<nil>"},
		"a requested retry that is blocked": {func(j *job) {
			j.lose(nightlyAtMostOnce)
			j.settleAsConcluded("outcome=unknown", "retry")
			wantFields(j.T, j.show(), "to_settle=<nil>")
			j.giveUpReservation(nightlyAtMostOnce)
		}, "outcome=open" + monday},
		"a requested retry that a success has overtaken": {func(j *job) {
			j.fail(nightly + `,"max_attempts":1`)
			j.settleAsConcluded("outcome=failed", "retry")
			j.at("11-05 02:30").succeed(nightly)
		}, "outcome=open" + monday},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t).at("11-04 02:30")
				row.story(j)
				j.settleAsConcluded(row.want, "done")
				wantFields(t, j.show(), "to_settle=<nil>")
			})
		})
	}
}

// An operator does the work of a failed run by hand, under its lock. The replicas keep trying meanwhile.
func TestBlockedRetryKeepsTheFencingTokenThatSettlesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.fail(nightly)
		token := servertest.FencingToken(j.show())
		j.giveUpReservation(nightly)
		_, advice := j.findingTexts()

		j.giveUpReservation(nightly)
		wantFields(t, j.show(), "state=blocked owner=host")
		if got := fmt.Sprintf("%.0f", part(t, j.show(), "to_settle")["fencing_token"]); got != token {
			t.Errorf("got the fencing token %s, want %s", got, token)
		}
		j.reject("settle", `{"verdict":"done"}`, "pass its fencing token "+token)

		j.settleAsAdvised(advice, "done")
		j.claim(nightly, "status=done")
	})
}

func TestNothingCanBeSettledWhileItsRunIsClaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.fail(nightly)
		j.giveUpReservation(nightly)
		wantFields(t, j.reserve(nightly).show(), "state=blocked reserved=true to_settle=<nil>")
	})
}

func TestEarlierRunCanBeSettledWhileAnotherIsClaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").lose(nightlyAtMostOnce)
		j.at("11-05 02:30").claim(nightlyAtMostOnce, "status=claimed")

		j.settleAsConcluded("outcome=unknown scheduled=2126-11-04T02:30:00.000Z", "done")
		wantFields(t, j.show(), "state=running to_settle=<nil>")
	})
}

func TestBlockedJobStaysBlockedAfterATrigger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.giveUpReservation(nightly)
		wantFields(t, j.at("11-04 03:00").control("trigger", "").show(), "state=blocked")
	})
}

func TestRevisionKeepsTheOwnerOfItsAttemptAfterAnAbandonedReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.fail(`"revision":1`)
		j.at("11-04 03:00").giveUpReservation(`"revision":1`)

		wantFields(t, j.show(), "owner=host since=2126-11-04T02:30:00.000Z")
		if texts, _ := j.findingTexts(); !strings.Contains(texts, "It was run by host.") {
			t.Errorf("the findings say %q", texts)
		}
	})
}

func TestStateOfAJobThatNoHostCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 09:00").claim(lax, skipped)
		wantFields(t, j.at("11-05 03:00").show(), "state=new")
		wantFields(t, j.at("11-05 04:00").show(), "state=missed")

		j.at("11-06 02:30").succeed(lax)
		wantFields(t, j.at("11-07 03:00").show(), "state=done")
		wantFields(t, j.at("11-07 04:00").show(), "state=missed")
		wantFields(t, j.claim(lax, skipped).show(), "state=skipped")

		j.at("11-08 02:30").succeed(lax)
		j.control("pause", "")
		wantFields(t, j.at("11-12 04:00").show(), "state=done")
	})
}

func TestMissedRunOfTheScheduleBeforeAnEditCounts(t *testing.T) {
	const edited = `"cron":"0 12 * * *","start_within":3600,"overdue_after":864000`
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(lax)
		j.at("11-05 09:00").claim(edited, "status=done")

		wantFields(t, j.at("11-05 12:30").pastRun(0), "outcome=missed scheduled=2126-11-05T02:30:00.000Z")
		wantFields(t, j.show(), "state=missed")
	})
}

func TestNextAttemptCountsRetries(t *testing.T) {
	const tomorrow = "2126-11-05T02:30:00.000Z"
	for name, row := range map[string]struct {
		story func(j *job)
		want  string
	}{
		"after a success":            {func(j *job) { j.succeed(nightly) }, tomorrow},
		"during an attempt":          {func(j *job) { j.claim(nightly, "status=claimed") }, tomorrow},
		"before a retry":             {func(j *job) { j.fail(nightly + `,"retry_delay":600`) }, "2126-11-04T02:40:00.000Z"},
		"after the last attempt":     {func(j *job) { j.fail(nightly + `,"max_attempts":1`) }, tomorrow},
		"a retry after the window":   {func(j *job) { j.fail(withinAnHour + `,"retry_delay":7200`) }, tomorrow},
		"a retry after the next run": {func(j *job) { j.fail(nightly + `,"retry_delay":900000`) }, tomorrow},
		"a task that runs once":      {func(j *job) { j.fail(`"retry_delay":600`) }, "2126-11-04T02:40:00.000Z"},
		"a task that is done":        {func(j *job) { j.succeed(`"retry_delay":600`) }, "<nil>"},
		"a pause without an end": {func(j *job) {
			j.fail(nightly + `,"retry_delay":600`)
			j.control("pause", "")
		}, "<nil>"},
		"a trigger": {func(j *job) {
			j.succeed(nightly)
			j.at("11-04 09:00").control("trigger", "")
		}, "2126-11-04T09:00:00.000Z"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t).at("11-04 02:30")
				row.story(j)
				wantFields(t, j.show(), "next_attempt="+row.want)
			})
		})
	}
}

func TestTaskThatRunsOnceHasALastSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.fail(`"max_attempts":2`)
		wantFields(t, j.show(), "last_success=<nil>")

		j.claim(`"max_attempts":2`, "status=claimed")
		time.Sleep(time.Minute)
		j.complete()
		wantFields(t, j.show(), "last_success=2126-11-04T02:31:00.000Z")
	})
}

func TestDueSaysWhetherTheCurrentRunHasSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.fail(withinAnHour + `,"retry_delay":60`)
		j.ask(withinAnHour, "due=false succeeded=false")

		time.Sleep(time.Minute)
		j.claim(withinAnHour, "status=claimed").ask(withinAnHour, "due=false succeeded=false")
		j.complete()
		j.ask(withinAnHour, "due=false succeeded=true")

		j.at("11-05 09:00").claim(withinAnHour, skipped).ask(withinAnHour, "due=false succeeded=false")
	})
}
