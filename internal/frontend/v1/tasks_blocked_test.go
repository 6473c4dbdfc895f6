package v1_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// This file tests a retry that the hosts call for, but cannot start.

const (
	lockIsHeld  = "the lock is held by host"
	blockedCall = `,"cannot_start":"` + lockIsHeld + `"`
)

func TestBlockedRetryGivesItsReasonAndAsksOften(t *testing.T) {
	for name, row := range map[string]struct {
		fields string
		story  func(j *job, fields string)
	}{
		"an ordinary retry": {nightly, func(j *job, fields string) { j.claim(fields+blockedCall, "status=open") }},
		"an overdue one": {nightly + `,"overdue_after":60`, func(j *job, fields string) {
			j.at("11-04 03:00").claim(fields+blockedCall, "status=open").wantFindings("task_overdue task_attempt_failed")
		}},
		"a requested one": {nightlyAtMostOnce, func(j *job, fields string) {
			j.settle(`"verdict":"retry","token":` + servertest.FencingToken(j.show()))
			j.claim(fields+blockedCall, "status=open")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t)
				j.at("11-04 02:30").lose(row.fields)
				row.story(j, row.fields)

				j.wantBlocked(true)
				j.wantBetween(j.ask(row.fields, "due=true"), 3*time.Second, 5*time.Second)
				j.reserve(row.fields).wantBlocked(false) // a verdict on a claimed run would be rejected
			})
		})
	}
}

func TestTaskDescribesItsAttemptAfterAReplicaHasGivenUpTheRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").claim(nightly, "status=claimed")
		time.Sleep(time.Minute)
		j.srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+j.key+`"}`)

		j.at("11-04 03:00").reserve(nightly).at("11-04 03:01")
		j.srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+j.key+`"}`)

		const want = "owner=host since=2126-11-04T02:30:00.000Z ended=2126-11-04T02:31:00.000Z"
		wantFields(t, j.show(), want)
		wantFields(t, parts(t, j.srv.OK("GET", "/v1/tasks", ""), "tasks")[0], want)
	})
}

func (j *job) wantBlocked(canSettle bool) {
	j.Helper()
	texts, advice := j.findingTexts()
	if !strings.Contains(texts, lockIsHeld) || strings.Contains(texts, "is retrying") {
		j.Errorf("the findings say %q", texts)
	}
	if !strings.Contains(advice, "doubledutch break") || strings.Contains(advice, "task settle t done --token") != canSettle ||
		strings.Contains(advice, "task settle t retry") {
		j.Errorf("the advice is %q", advice)
	}
}

func TestRetryIsNoLongerBlockedOnceItHasStartedOrIsTooLate(t *testing.T) {
	for wantAdvice, afterwards := range map[string]func(*job){
		"Wait for the running attempt": func(j *job) { j.claim(withinAnHour, "status=claimed") },
		"task settle t retry":          func(j *job) { j.at("11-04 04:00") },
	} {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t)
			j.at("11-04 02:30").lose(withinAnHour)
			afterwards(j.claim(withinAnHour+blockedCall, "status=open"))

			if _, advice := j.findingTexts(); !strings.Contains(advice, wantAdvice) || strings.Contains(advice, "break") {
				t.Errorf("got the advice %q, want %q", advice, wantAdvice)
			}
		})
	}
}
