package v1_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// This file tests what the API says about several pauses, and the request IDs of triggers.

// newJobWithPauses returns a job that has got the given pauses at 03:00.
func newJobWithPauses(t *testing.T, bodies ...string) *job {
	j := newJob(t)
	j.at("11-04 02:30").succeed(nightly)
	j.at("11-04 03:00")
	for _, body := range bodies {
		j.srv.OK("POST", "/v1/tasks/t/pause", body)
	}
	return j
}

func TestPauseTellsWhenTheLastPauseEnds(t *testing.T) {
	const four, five = "2126-11-04T04:00:00.000Z", "2126-11-04T05:00:00.000Z"
	synctest.Test(t, func(t *testing.T) {
		j := newJobWithPauses(t)
		for _, step := range [][2]string{
			{`{"owner":"ann","duration":7200}`, "until=" + five + " own_until=<nil>"},
			{`{"owner":"bob","duration":3600}`, "until=" + five + " own_until=" + four},
			{`{"owner":"eve"}`, "until=<nil> own_until=<nil>"},
			{`{"owner":"bob","duration":3600}`, "until=<nil> own_until=" + four},
		} {
			wantFields(t, j.srv.OK("POST", "/v1/tasks/t/pause", step[0]), "paused=true "+step[1])
		}
	})
}

func TestTaskListsPausesByTheirEndsAndHistoryByTheirStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobWithPauses(t, `{"owner":"ann","duration":7200}`)
		wantFields(t, j.show(), "other_pauses=<nil>")
		for _, body := range []string{`{"owner":"bob"}`, `{"owner":"eve","duration":600}`, `{"owner":"joe","duration":1}`} {
			time.Sleep(time.Second)
			j.srv.OK("POST", "/v1/tasks/t/pause", body)
		}
		time.Sleep(time.Second)

		owners := func(pauses []map[string]any) (text string) {
			for _, pause := range pauses {
				text += fmt.Sprint(pause["by"], " ")
			}
			return text
		}
		wantFields(t, j.show()["paused"].(map[string]any), "by=bob")
		if got := owners(parts(t, j.show(), "other_pauses")); got != "eve ann " {
			t.Errorf("the other pauses are by %s", got)
		}
		if got := owners(parts(t, j.srv.OK("GET", "/v1/tasks/t/history", ""), "pauses")); got != "joe eve bob ann " {
			t.Errorf("the pauses in the history are by %s", got)
		}
	})
}

func TestFindingAndSkippedCallNameThePauseThatEndsLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobWithPauses(t, `{"owner":"ann","reason":"corrupt"}`, `{"owner":"bob","reason":"deploy","duration":172800}`)
		if texts, _ := j.findingTexts(); !strings.Contains(texts, `by ann: "corrupt". The pause has no end.`) {
			t.Errorf("the findings say %q", texts)
		}

		call := j.at("11-05 02:30").srv.OK("POST", "/v1/tasks/t", "{"+nightly+"}")
		if result := fmt.Sprint(call["result"]); !strings.HasSuffix(result, "falls into a pause: corrupt") {
			t.Errorf("the call has the result %q", result)
		}
	})
}

func TestResumeThatLeavesTheJobPausedFailsAndSaysWhy(t *testing.T) {
	const (
		ann        = `{"owner":"ann","reason":"upgrade","duration":3600}`
		annsPause  = `by ann until 2126-11-04 04:00:00 UTC with the reason "upgrade"`
		passAll    = " To end everyone's pauses, pass --all."
		passReason = " To end one of your pauses, pass its --reason."
	)
	for name, row := range map[string]struct {
		pauses       []string
		resume, want string
	}{
		"another's pause remains": {
			[]string{ann, `{"owner":"ci"}`},
			`{"owner":"ci"}`,
			"Your pause has ended. The job stays paused " + annsPause + ". You are ci." + passAll,
		},
		"the caller has none": {
			[]string{ann},
			`{"owner":"ci"}`,
			"Nothing was changed, because you have no pause. The job stays paused " + annsPause + ". You are ci." + passAll,
		},
		"the caller has two": {
			[]string{ann, `{"owner":"ann"}`},
			`{"owner":"ann"}`,
			"Nothing was changed, because you have 2 pauses. The job stays paused " + annsPause +
				"; and by ann until it is resumed. You are ann." + passReason + passAll,
		},
		"no reason can select one": {
			[]string{`{"owner":"ann"}`, `{"owner":"ann","duration":3600}`},
			`{"owner":"ann"}`,
			"Nothing was changed, because you have 2 pauses. The job stays paused by ann until 2126-11-04 04:00:00 UTC" +
				"; and by ann until it is resumed. You are ann." + passAll,
		},
		"the reason is wrong": {
			[]string{ann},
			`{"owner":"ann","reason":"deploy"}`,
			`Nothing was changed, because you have no pause with the reason "deploy". The job stays paused ` + annsPause +
				". You are ann." + passReason + passAll,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJobWithPauses(t, row.pauses...)
				if got := j.srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/resume", row.resume)["detail"]; got != row.want {
					t.Errorf("got  %s\nwant %s", got, row.want)
				}

				wantFields(t, j.srv.OK("POST", "/v1/tasks/t/resume", `{"all":true}`), "paused=false")
				wantFields(t, j.show(), "paused=<nil> other_pauses=<nil>")
			})
		})
	}
}

// unreadableBackend commits commands but fails every read, as if the leader crashed after each commit.
type unreadableBackend struct{ server.Backend }

func (unreadableBackend) Read(context.Context, func(*locktable.Table, locktable.Time)) error {
	return node.ErrUnavailable
}

// A success could hide another pause, and "unavailable" would say that nothing has changed.
func TestResumeHasAnUnknownOutcomeIfItCannotReadTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobWithPauses(t, `{"owner":"ann"}`, `{"owner":"ci"}`)
		j.srv.UseBackend(unreadableBackend{j.srv.Backend})
		j.srv.Problem(servertest.StatusOf(apierr.CodeUnknown), apierr.CodeUnknown, "POST", "/v1/tasks/t/resume", `{"owner":"ci"}`)
		j.srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/t/resume", `{"owner":"ci"}`)

		j.srv.UseBackend(j.srv.Backend)
		wantFields(t, j.show(), "other_pauses=<nil>")
		wantFields(t, j.show()["paused"].(map[string]any), "by=ann")
	})
}

func TestResumeCountsOnceAgainstMaxRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		token := servertest.NewToken("ops", "ops", "task:*")
		token.MaxRequests = 1
		srv.PutToken(token)
		srv.OK("POST", "/v1/tasks/job", `{"every":3600}`, bearer("ops")...)

		time.Sleep(time.Second)
		srv.OK("POST", "/v1/tasks/job/resume", "", bearer("ops")...)
		srv.Problem(429, apierr.CodeTooFast, "POST", "/v1/tasks/job/resume", "", bearer("ops")...)
	})
}

func TestResumeOfAJobThatIsBeingDeletedSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").claim(nightly, "status=claimed").control("pause", "")
		j.srv.Want(202, "*", "DELETE", "/v1/tasks/t?token="+servertest.FencingToken(j.show()), "")
		if got := j.reject("resume", `{"owner":"ada"}`, "is being deleted"); strings.Contains(got, "attempt 1") {
			t.Errorf("the error describes the latest attempt: %s", got)
		}
	})
}

func TestRejectionsGiveTheNumberOfPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobWithPauses(t, `{"owner":"ann"}`, `{"owner":"bob"}`)
		const want = `Task "t" cannot be triggered: it has 2 pauses, and a manual run can pass only one.`
		if got := j.reject("trigger", ""); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}

		for i := range 30 {
			j.control("pause", fmt.Sprintf(`,"reason":"build %d"`, i))
		}
		j.reject("pause", "", "stays paused", "32 pauses")
	})
}

func TestControlsRejectInvalidSelectorsAndRequestIDs(t *testing.T) {
	for _, newJob := range []func(*testing.T) *job{newJob, newJobAtVersion13} {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t)
			j.at("11-04 02:30").succeed(nightly)
			j.srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/tasks/t/resume", `{"all":true,"reason":"upgrade"}`)
			for _, id := range []string{"0", "-1", "1.5", `"7"`, "9007199254740992"} {
				j.srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/tasks/t/trigger", `{"request_id":`+id+`}`)
			}
			j.control("trigger", `,"request_id":9007199254740991`)
		})
	}
}

func TestResentTriggerSucceedsWithoutAnotherRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(nightlyAtMostOnce)
		j.control("trigger", `,"request_id":7`).claim(nightlyAtMostOnce, "status=claimed manual=true")

		j.reject("trigger", `{"request_id":8}`, "attempt of the manual run of 2126-11-04 02:30:00 UTC is running")
		j.control("trigger", `,"request_id":7`).complete()
		j.control("trigger", `,"request_id":7`).claim(nightlyAtMostOnce, "status=done")
		j.control("trigger", `,"request_id":8`).claim(nightlyAtMostOnce, "status=claimed manual=true")
	})
}

func TestPauseBelongsToItsAccessTokenAndIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.StartAudited(t)
		srv.AddToken("ci", "task:*")
		srv.AddToken("desk", "task:*")
		srv.OK("POST", "/v1/tasks/job", `{"every":3600}`, bearer("ci")...)
		srv.OK("POST", "/v1/tasks/job/pause", `{"owner":"root","reason":"corrupt"}`, bearer("desk")...)
		srv.OK("POST", "/v1/tasks/job/pause", `{"owner":"root","reason":"corrupt","duration":60}`, bearer("ci")...)
		line := audit.Line{Action: "resume_task", Name: "job", Who: "token ci", Owner: "root", Protocol: "http", Outcome: "done"}

		rejection := srv.Problem(409, apierr.CodeTaskChanged, "POST", "/v1/tasks/job/resume", `{"owner":"root","reason":"corrupt"}`, bearer("ci")...)
		const want = `Your pause has ended. The job stays paused by root (desk) until it is resumed with the reason "corrupt". You are root (ci).`
		if detail := fmt.Sprint(rejection["detail"]); !strings.HasPrefix(detail, want) {
			t.Errorf("the error is %q", detail)
		}
		line.Reason = "corrupt"
		srv.WantLastLine(line)

		srv.Problem(403, apierr.CodeForbidden, "POST", "/v1/tasks/job/resume", `{"all":true}`, bearer(servertest.WebSecret)...)
		srv.OK("POST", "/v1/tasks/job/resume", `{"owner":"root","all":true}`, bearer("ci")...)
		line.Reason = ""
		line.Detail = "all pauses"
		srv.WantLastLine(line)
	})
}

func TestVersion13AcceptsTheNewFieldsAndChecksTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJobAtVersion13(t)
		j.at("11-04 02:30").succeed(nightly)
		for _, resume := range []string{`{}`, `{"all":true}`, `{"reason":"upgrade"}`} {
			j.control("pause", `,"reason":"upgrade"`)
			j.reject("resume", `{"owner":"ada","reason":"deploy"}`, `no pause with the reason "deploy"`, `by ada until it is resumed`)
			j.srv.OK("POST", "/v1/tasks/t/resume", resume)
			wantFields(t, j.show(), "paused=<nil>")
		}

		j.control("resume", `,"reason":"deploy"`)
		j.control("trigger", `,"request_id":7`).succeed(nightly)
		j.control("trigger", `,"request_id":7`).claim(nightly, "status=claimed manual=true")
	})
}
