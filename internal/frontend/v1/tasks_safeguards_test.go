package v1_test

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// This file tests the pauses and triggers that the frontend rejects.

const nightlyAtMostOnce = nightly + `,"at_most_once":true`

// newJobAtVersion13 returns a job on a server that allows it only one pause at a time.
func newJobAtVersion13(t *testing.T) *job { return &job{T: t, srv: servertest.StartAtVersion(t, 13)} }

// reject requires that a control fails and changes nothing, and returns the error's detail.
func (j *job) reject(action, body string, wantParts ...string) (detail string) {
	j.Helper()
	state := func() []any { return []any{j.show(), j.srv.OK("GET", "/v1/tasks/t/history", "")} }
	before := state()

	detail = fmt.Sprint(j.srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/"+action, body)["detail"])
	for _, part := range wantParts {
		if !strings.Contains(detail, part) {
			j.Errorf("the error %q lacks %q", detail, part)
		}
	}
	if after := state(); !reflect.DeepEqual(before, after) {
		j.Errorf("the rejected %s has changed\n%v to\n%v", action, before, after)
	}
	return detail
}

// triggerUnchecked triggers the job without the frontend's check, as a node of the previous release does.
func (j *job) triggerUnchecked() *job {
	j.Helper()
	j.srv.Apply(command.FromControlTask(&command.ControlTask{Name: "t", Action: command.TaskControl_CONTROL_TRIGGER, Owner: "ada"}))
	return j
}

// lose claims the job, ends the attempt without an outcome, and returns its fencing token.
func (j *job) lose(fields string) (token string) {
	j.Helper()
	token = servertest.FencingToken(j.claim(fields, "status=claimed").show())
	j.srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+j.key+`","unknown":true}`)
	return token
}

// reserve claims the job as a host does that has yet to acquire its locks.
func (j *job) reserve(fields string) *job {
	j.Helper()
	claim := j.srv.OK("POST", "/v1/tasks/t", `{"ttl":3600,"owner":"standby",`+fields+`}`, "Task-Reserve", "true")
	wantFields(j.T, claim, "status=claimed reserved=true")
	j.key = fmt.Sprint(claim["key"])
	return j
}

// advisedVerdict matches a command that settles a run, and captures its verdict and fencing token.
var advisedVerdict = regexp.MustCompile(`"doubledutch task settle t (\w+) --token (\d+)"`)

// settleAsAdvised runs the command in advice that gives the verdict.
func (j *job) settleAsAdvised(advice, verdict string) {
	j.Helper()
	for _, match := range advisedVerdict.FindAllStringSubmatch(advice, -1) {
		if match[1] == verdict {
			j.settle(`"verdict":"` + verdict + `","token":` + match[2])
			return
		}
	}
	j.Fatalf("no command in %q gives the verdict %s", advice, verdict)
}

// findingTexts returns the texts and the advice of all findings about the job.
func (j *job) findingTexts() (texts, advice string) {
	j.Helper()
	for _, finding := range parts(j.T, j.show(), "attention") {
		texts += fmt.Sprintln(finding["text"])
		advice += fmt.Sprintln(finding["advice"])
	}
	return texts, advice
}

func TestSecondPauseNeverShortensAPauseUnseen(t *testing.T) {
	const (
		endless = `{"owner":"ann","reason":"corrupt"}`
		anHour  = `{"owner":"ann","reason":"corrupt","duration":3600}`
		stays   = `stays paused until it is resumed, as ann has asked with the reason "corrupt"`
	)
	for name, row := range map[string]struct{ first, second, wantError, wantPause string }{
		"a short one over an endless one":    {endless, `{"owner":"bob","reason":"deploy","duration":2}`, stays, ""},
		"another reason without an end":      {endless, `{"owner":"bob","reason":"deploy"}`, stays, ""},
		"a shorter one with only the owner":  {endless, `{"owner":"ann","duration":2}`, stays, ""},
		"a shorter one with only the reason": {endless, `{"owner":"bob","reason":"corrupt","duration":2}`, stays, ""},
		"a shorter one over a limited one":   {anHour, `{"duration":60}`, "stays paused until 2126-11-04 04:00:00 UTC", ""},
		"a shorter one without any words":    {`{}`, `{"duration":2}`, "resume the job and pause it again", ""},

		"a shorter one with the same words": {endless, anHour, "", "by=ann until=2126-11-04T04:00:00.000Z"},
		"a longer one":                      {anHour, `{"owner":"bob","duration":3601}`, "", "by=bob until=2126-11-04T04:00:01.000Z"},
		"an endless one":                    {anHour, `{"owner":"bob","reason":"stop"}`, "", "by=bob reason=stop until=<nil>"},
		"the same reason and end":           {endless, `{"owner":"bob","reason":"corrupt"}`, "", "reason=corrupt until=<nil>"},
		"a retry of a limited one":          {anHour, anHour, "", "by=ann until=2126-11-04T04:00:00.000Z"},
		"a retry without any words":         {`{}`, `{}`, "", "until=<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJobAtVersion13(t)
				j.at("11-04 02:30").succeed(nightly)
				j.at("11-04 03:00").srv.OK("POST", "/v1/tasks/t/pause", row.first)

				if row.wantError == "" {
					j.srv.OK("POST", "/v1/tasks/t/pause", row.second)
					wantFields(t, j.show()["paused"].(map[string]any), row.wantPause)
				} else if detail := j.reject("pause", row.second, row.wantError); strings.Contains(detail, "pending") {
					t.Errorf("nothing is pending, but the error is %q", detail)
				}
			})
		})
	}
}

// The advice to resume the job would let it run, so only a request for a shorter pause gets it.
func TestRejectedPauseThatShortensNothingAdvisesNoResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobAtVersion13(t)
		j.at("11-04 02:30").succeed(nightly)
		if detail := j.control("pause", "").reject("pause", `{"reason":"corrupt"}`); strings.Contains(detail, "To shorten") {
			t.Errorf("the error is %q", detail)
		}
	})
}

func TestPauseThatHasEndedRestrictsNoLaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobAtVersion13(t)
		j.at("11-04 02:30").succeed(nightly)
		j.control("pause", `,"reason":"corrupt"`).control("resume", "").control("pause", `,"duration":60`)
		time.Sleep(time.Minute)
		j.control("pause", `,"duration":1`)
	})
}

// test/cli runs the command in a shell.
func TestRejectedPauseNamesTheRunThatWillStillStart(t *testing.T) {
	const withdraw = `is pending, and will start despite the pause. To withdraw it, use: ` +
		`doubledutch task pause t --for=3601s --owner='ada' --reason='it'\''s $HOME'`
	synctest.Test(t, func(t *testing.T) {
		j := newJobAtVersion13(t)
		j.at("11-04 02:30").fail(nightly)
		j.at("11-04 03:00").control("pause", `,"reason":"it's $HOME","duration":3600`)

		j.settle(`"verdict":"retry","token":` + servertest.FencingToken(j.show()))
		j.reject("pause", `{"duration":2}`, "The retry of the run scheduled for 2126-11-04 02:30:00 UTC "+withdraw)
		j.control("pause", `,"reason":"it's $HOME","duration":3600`).claim(nightly, skipped)

		j.control("trigger", "").reject("pause", `{"duration":2}`, "The manual run of 2126-11-04 03:00:00 UTC "+withdraw)
		if detail := j.claim(nightly, "status=claimed").reject("pause", `{"duration":2}`); strings.Contains(detail, "pending") {
			t.Errorf("the manual run has started, but the error is %q", detail)
		}
	})
}

func TestRejectedPauseOfAJobThatIsBeingDeletedPromisesNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobAtVersion13(t)
		j.at("11-04 02:30").claim(nightly, "status=claimed").control("pause", `,"reason":"corrupt"`)
		j.srv.Want(202, "*", "DELETE", "/v1/tasks/t?token="+servertest.FencingToken(j.show()), "")
		j.reject("pause", `{}`, "is being deleted")
	})
}

func TestTriggerWaitsForAVerdictOnAnUnknownOutcome(t *testing.T) {
	const fields = nightlyAtMostOnce + `,"start_within":3600`
	for name, afterwards := range map[string]func(*job){
		"the run is the current one": func(*job) {},
		"a later run was skipped":    func(j *job) { j.at("11-05 12:00").claim(fields, skipped) },
	} {
		for verdict, wantCall := range map[string]string{"done": "manual=true", "retry": "manual=<nil>"} {
			t.Run(name+", "+verdict, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					j := newJob(t)
					token := j.at("11-04 02:30").lose(fields)
					afterwards(j)

					j.settleAsAdvised(j.reject("trigger", "", "is unknown", "fencing token "+token), verdict)
					if verdict == "done" {
						j.control("trigger", "")
					}
					j.claim(fields, "status=claimed "+wantCall)
				})
			})
		}
	}
}

func TestTriggerIgnoresAnUnknownOutcomeBeforeTheLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").lose(nightlyAtMostOnce)
		j.at("11-05 02:30").succeed(nightlyAtMostOnce)
		j.control("trigger", "").succeed(nightlyAtMostOnce)

		// That manual run was in another period, and so says nothing about Monday's work.
		_, advice := j.findingTexts()
		j.settleAsAdvised(advice, "retry")
	})
}

func TestTriggerIsRejectedWhileAnAtMostOnceAttemptRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		token := servertest.FencingToken(j.at("11-04 02:30").claim(nightlyAtMostOnce, "status=claimed").show())
		j.reject("trigger", "", "at-most-once attempt of the run scheduled for 2126-11-04 02:30:00 UTC is running", "fencing token "+token)
		j.complete()

		// The request for a manual run lasts until its attempt ends, and must not admit a second one.
		j.control("trigger", "").control("trigger", "").claim(nightlyAtMostOnce, "status=claimed manual=true")
		j.reject("trigger", "", "at-most-once attempt of the manual run")
		j.complete()

		// A claim whose work has yet to start serves the trigger too.
		j.at("11-05 02:30").reserve(nightlyAtMostOnce).control("trigger", "").complete()
		j.claim(nightlyAtMostOnce, "status=done")
	})
}

func TestNoFindingAdvisesARetryAfterAManualSuccessInThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").lose(nightlyAtMostOnce)
		j.at("11-04 03:00").triggerUnchecked().control("trigger", "") // a pending request may be repeated
		j.succeed(nightlyAtMostOnce)

		_, advice := j.findingTexts()
		if strings.Contains(advice, "retry") {
			t.Errorf("the advice is %q", advice)
		}
		j.settleAsAdvised(advice, "done")
		j.wantFindings("")
		j.claim(nightlyAtMostOnce, "status=done")
	})
}

func TestRejectedAndDeniedControlsAreAuditedAndRevealNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, admin := servertest.StartAudited(t), bearer(servertest.CanaryAPIKey)
		srv.OK("POST", "/v1/tasks/job", `{"every":3600,"at_most_once":true}`, admin...)
		want := audit.Line{Action: "trigger_task", Name: "job", Who: "api key", Owner: "bob", Protocol: "http", Outcome: "refused", Code: "task_changed"}

		srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/job/trigger", `{"owner":"bob"}`, admin...)
		srv.WantLastLine(want)

		denial := srv.Problem(403, apierr.CodeForbidden, "POST", "/v1/tasks/job/trigger", `{"owner":"bob"}`, bearer(servertest.WebSecret)...)
		lines := srv.Lines()
		if last := lines[len(lines)-1]; last.Code != "forbidden" || strings.Contains(fmt.Sprint(denial), "running") {
			t.Errorf("the denial is %v, and its line in the audit log %+v", denial, last)
		}
	})
}

func TestPauseCountsOnceAgainstMaxRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.StartAtVersion(t, 13)
		token := servertest.NewToken("ops", "ops", "task:*")
		token.MaxRequests = 1
		srv.PutToken(token)
		srv.AddToken("host", "task:*")
		srv.OK("POST", "/v1/tasks/job", `{"every":3600}`, bearer("host")...)

		srv.OK("POST", "/v1/tasks/job/pause", `{"owner":"ann","reason":"corrupt"}`, bearer("ops")...)
		time.Sleep(time.Second)
		rejection := srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/job/pause", `{"duration":60}`, bearer("ops")...)
		srv.Problem(429, apierr.CodeTooFast, "POST", "/v1/tasks/job/pause", "", bearer("ops")...)

		// Another access token can repeat the owner, which the error must give without its identity.
		if detail := fmt.Sprint(rejection["detail"]); !strings.Contains(detail, `the owner "ann".`) {
			t.Errorf("the error is %q", detail)
		}
		srv.OK("POST", "/v1/tasks/job/pause", `{"owner":"ann","reason":"corrupt","duration":60}`, bearer("host")...)
	})
}
