package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestNextRun(t *testing.T) {
	const today, tomorrow, absent = "2126-11-05T02:30:00", "2126-11-06T02:30:00", "<nil>"
	control := func(j *job, action, body string) { j.srv.OK("POST", "/v1/tasks/t/"+action, body) }

	// Each case starts at today's scheduled time, and yesterday's run has succeeded.
	for name, test := range map[string]struct {
		play func(j *job)
		want string
	}{
		"before the scheduled time": {func(j *job) { j.at("11-04 12:00") }, today},
		"while the run waits":       {func(j *job) { j.at("11-05 12:00") }, today},
		"after a missed run":        {func(j *job) { j.at("11-06 12:00") }, tomorrow},
		"while the lock is busy":    {func(j *job) { j.claim(nightly+`,"cannot_start":"busy"`, "key=<nil>") }, today},
		"during a reserved claim":   {func(j *job) { j.srv.OK("POST", "/v1/tasks/t", "{"+nightly+"}", "Task-Reserve", "true") }, today},
		"during the attempt":        {func(j *job) { j.claim(nightly, "status=claimed") }, tomorrow},
		"after a success":           {func(j *job) { j.succeed(nightly) }, tomorrow},
		"before a retry":            {func(j *job) { j.fail(nightly + `,"retry_delay":60`) }, tomorrow},
		"in a long retry delay":     {func(j *job) { j.fail(nightly + `,"retry_delay":900000`) }, tomorrow},
		"in a pause without an end": {func(j *job) { control(j, "pause", `{}`) }, absent},
		"in a pause of a day":       {func(j *job) { control(j.at("11-05 03:00"), "pause", `{"duration":86400}`) }, "2126-11-07T02:30:00"},
		"in a minimum interval": {func(j *job) {
			j.srv.Advance(51 * time.Hour) // since yesterday's run
			j.at("11-05 02:30").succeed(nightly + `,"at_least":180000`)
		}, "2126-11-07T02:30:00"},
		"after a resume": {func(j *job) {
			control(j, "pause", `{}`)
			control(j.at("11-05 03:00"), "resume", `{}`)
		}, tomorrow},
		"after the starting deadline": {func(j *job) {
			j.claim(nightly+`,"start_within":600,"cannot_start":"busy"`, "key=<nil>")
			j.at("11-05 02:41")
		}, tomorrow},
		"after a trigger": {func(j *job) {
			j.succeed(nightly)
			control(j.at("11-05 12:00"), "trigger", `{}`)
		}, tomorrow},
		"while an earlier attempt outlasts its period": {func(j *job) {
			j.claim(nightly, "status=claimed").at("11-06 03:00")
		}, tomorrow},
		"during the retry of an earlier run": {func(j *job) {
			j.fail(nightly + `,"max_attempts":1`)
			token := servertest.FencingToken(j.srv.OK("GET", "/v1/tasks/t", ""))
			j.at("11-06 02:30").fail(nightly + `,"max_attempts":1`)
			control(j, "settle", `{"verdict":"retry","token":`+token+`}`)
			j.claim(nightly+`,"max_attempts":1`, "status=claimed")
		}, "2126-11-07T02:30:00"},
		"after an edit": {func(j *job) { j.claim(`"cron":"0 9 * * *"`, "status=done") }, "2126-11-05T09:00:00"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newNightlyJob(t)
				test.play(j.at("11-05 02:30"))

				if got := fmt.Sprint(j.srv.OK("GET", "/v1/tasks/t", "")["next_run"]); !strings.HasPrefix(got, test.want) {
					t.Errorf("got %s, want %s", got, test.want)
				}
			})
		})
	}
}

func TestTaskWithoutAScheduleHasNoNextRunAndNoReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).claim(`"max_attempts":1`, "status=claimed")
		j.loop("t")
		wantFields(t, j.srv.OK("GET", "/v1/tasks/t", ""), "next_run=<nil> replicas=<nil>")
	})
}
