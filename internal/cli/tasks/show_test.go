package tasks

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// show returns what "task show" prints about a task with the given JSON fields, with single spaces.
// The time is midnight UTC on 2000-01-01.
func show(t *testing.T, fields string) (output string) {
	t.Helper()
	var task taskResponse
	if err := json.Unmarshal([]byte(`{"name":"job",`+fields+`}`), &task); err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		var printed strings.Builder
		if err := printTask(&printed, &task); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(printed.String()) {
			output += strings.Join(strings.Fields(line), " ") + "\n"
		}
	})
	return output
}

func TestShowEndsWithTheReplicas(t *testing.T) {
	for fields, want := range map[string]string{
		`"status":"done"`:               "WAITING 0\n",
		`"replicas":[]`:                 "WAITING 0\nREPLICAS none\n",
		`"replicas":[{"owner":"a\nb"}]`: "REPLICAS a\uFFFDb\n",

		`"replicas":[{},{"owner":"web","identity":"shop"}]`: "REPLICAS an unnamed client\nweb (shop)\n",
	} {
		if got := show(t, fields); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want the end %q", fields, got, want)
		}
	}
}

func TestShowGivesTheFencingTokenOfTheRunToSettle(t *testing.T) {
	got := show(t, `"token":9,"to_settle":{"outcome":"unknown","fencing_token":7}`)
	if want := "TO SETTLE the last attempt (unknown), with --token 7\n"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestShowListsEveryPauseAndBlocker(t *testing.T) {
	got := show(t, `"paused":{"by":"ann"},"other_pauses":[{"by":"bob"},{"by":"eve"}],"blockers":[{"name":"db"},{"name":"mail"}]`)
	for _, want := range []string{"PAUSED by ann", "; and by bob", "; and by eve", `the lock "db"`, `the lock "mail"`} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestShowNamesTheZoneOfTheNextRun(t *testing.T) {
	hostZone := time.Local
	t.Cleanup(func() { time.Local = hostZone })

	for _, c := range []struct {
		zone          *time.Location
		nextRun, want string
	}{
		{time.UTC, "2000-01-01T02:30:00+01:00", "2000-01-01 01:30:00 (in 1h30m), shown in UTC"},
		{time.FixedZone("IST", 330*60), "2000-01-01T02:30:00Z", "2000-01-01 08:00:00 (in 2h30m), shown in UTC+05:30"},
		{time.FixedZone("EST", -300*60), "1999-12-31T22:30:00Z", "1999-12-31 17:30:00 (due for 1h30m), shown in UTC-05:00"},
	} {
		time.Local = c.zone
		want := "NEXT RUN " + c.want + "\n"
		if got := show(t, `"next_attempt":"`+c.nextRun+`"`); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the end %q", got, want)
		}
	}
}

func TestSummaryOfAFailureHasAColonOnlyBeforeAnError(t *testing.T) {
	for want, task := range map[string]taskResponse{
		"the task has failed after 1 attempt":             {Status: "failed", Attempt: 1},
		"the task has failed after 3 attempts":            {Status: "done", Outcome: "failed", Attempt: 3},
		"the task has failed after 2 attempts: disk full": {Status: "failed", Attempt: 2, Error: "disk full"},
	} {
		if got := task.summary(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
