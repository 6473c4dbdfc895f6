package v1_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// The scheduled times on either side of an early claim.
const (
	endingRun = "start=2126-11-04T02:30:00.000Z"
	nextRun   = "start=2126-11-05T02:30:00.000Z"
)

// justBeforeNextRun sets the wall clock to one second before nextRun.
func (j *job) justBeforeNextRun() *job {
	j.Helper()
	setCalendar(j.srv, time.Date(2126, 11, 5, 2, 29, 59, 0, time.UTC))
	return j
}

// claimInBackground starts a claim, and returns once it has a response or is waiting for one.
func (j *job) claimInBackground(fields string) <-chan *servertest.Response {
	got := make(chan *servertest.Response, 1)
	go func() {
		response, err := j.srv.Request(j.Context(), "POST", "/v1/tasks/t", "{"+fields+"}")
		if err != nil {
			response = &servertest.Response{Body: err.Error()}
		}
		got <- response
	}()
	synctest.Wait()
	return got
}

func TestEarlyClaimWaitsForARunThatIsStillActive(t *testing.T) {
	for report, want := range map[string]struct{ attempt, run string }{
		"fail":     {"attempt=2", endingRun},
		"complete": {"attempt=1", nextRun},
	} {
		t.Run(report, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t)
				j.at("11-04 02:30").claim(nightly, firstAttempt)
				start := time.Now()
				j.justBeforeNextRun().claim(nightly, "status=running")
				if took := time.Since(start); took >= time.Second {
					t.Errorf("a claim without a wait took %v", took)
				}

				waiting := j.claimInBackground(nightly + `,"wait":60`)
				j.srv.OK("POST", "/v1/tasks/t/"+report, `{"key":"`+j.key+`"}`)

				claim := (<-waiting).JSON(t)
				wantFields(t, claim, "status=claimed "+want.attempt)
				wantFields(t, part(t, claim, "slot"), want.run)
			})
		})
	}
}

// Its session would respond to a second submission with the outcome of the first.
func TestClaimWithASequenceNumberIsNeverEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).justBeforeNextRun()
		j.srv.OK("POST", "/v1/sessions", `{"id":"`+key(1)+`"}`)

		body := `{"session":"` + key(1) + `","key":"` + key(2) + `",` + nightly + `}`
		claim := j.srv.OK("POST", "/v1/tasks/t", body, "Idempotency-Key", "1")
		wantFields(t, claim, firstAttempt)
		wantFields(t, part(t, claim, "slot"), endingRun)
	})
}
