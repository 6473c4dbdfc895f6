package v1_test

import (
	"testing"
	"testing/synctest"
)

// DoubleDutchTaskFailed waits while this metric has a series.
func TestOnlyTheFirstRetryOfAHealthyJobDelaysItsAlert(t *testing.T) {
	const (
		once     = `"max_attempts":5`
		revision = once + `,"revision":1`
	)
	retryAfter := func(failures int, fields string) func(*job) {
		return func(j *job) {
			for _, at := range []string{"11-04 02:30", "11-04 03:00"}[:failures] {
				j.at(at).fail(fields)
			}
			j.at("11-04 03:30").claim(fields, "status=claimed")
		}
	}

	for name, row := range map[string]struct {
		story func(*job)
		want  float64
	}{
		"a scheduled run":            {retryAfter(1, nightly), 1},
		"a task that runs once":      {retryAfter(1, once), 1},
		"a revision":                 {retryAfter(1, revision), 1},
		"a run's second retry":       {retryAfter(2, nightly), 0},
		"a task's second retry":      {retryAfter(2, once), 0},
		"a retry that has not begun": {func(j *job) { j.at("11-04 02:30").fail(nightly) }, 0},
		"a retry that waits for its lock": {func(j *job) {
			j.at("11-04 02:30").fail(nightly)
			j.at("11-04 03:00").reserve(nightly)
		}, 0},
		"the next run": {func(j *job) {
			j.at("11-04 02:30").fail(nightly)
			j.at("11-05 02:30").claim(nightly, "status=claimed")
		}, 0},
		"the day after a failure": {func(j *job) {
			j.at("11-04 02:30").fail(nightly)
			j.at("11-05 02:30").fail(nightly)
			j.at("11-05 03:00").claim(nightly, "status=claimed")
		}, 0},
		"the day after a successful retry": {func(j *job) {
			retryAfter(1, nightly)(j)
			j.complete()
			j.at("11-05 02:30").fail(nightly)
			j.at("11-05 03:00").claim(nightly, "status=claimed")
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t)
				row.story(j)

				if got := j.srv.Metric("task_finding", "task_attempt_failed", "t"); got != 1 {
					t.Errorf("got %v series for the failed attempt, want 1", got)
				}
				if got := j.srv.Metric("task_first_retry", "t"); got != row.want {
					t.Errorf("got %v series for a first retry, want %v", got, row.want)
				}
			})
		})
	}
}

// The manual run has the same start time as the run that has used up its attempts.
func TestManualRunAfterAFinalFailureIsNoFirstRetry(t *testing.T) {
	const oneAttempt = nightly + `,"max_attempts":1`
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		j.fail(oneAttempt)
		j.control("trigger", "").claim(oneAttempt, "status=claimed manual=true")

		j.wantFindings("task_failed")
		if got := j.srv.Metric("task_first_retry", "t"); got != 0 {
			t.Errorf("got %v series for a first retry, want 0", got)
		}
	})
}
