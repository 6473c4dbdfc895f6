package v1_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

const (
	skippedWithoutGrant = "status=done skipped=true attempt=0 token=<nil>"
	firstAttempt        = "status=claimed attempt=1"
)

// claimUnlessNew claims the task as the client libraries do, and checks the fields of the response.
func (j *job) claimUnlessNew(fields, want string, headers ...string) {
	j.Helper()
	headers = append(headers, "Task-Skip-If-New", "true")
	wantFields(j.T, j.srv.OK("POST", "/v1/tasks/t", "{"+fields+"}", headers...), want)
}

// reserveAndGiveUp leaves a record whose current run has had no attempt.
func (j *job) reserveAndGiveUp() {
	j.Helper()
	claim := j.srv.OK("POST", "/v1/tasks/t", "{"+nightly+"}", "Task-Reserve", "true")
	j.srv.OK("POST", "/v1/tasks/t/fail", fmt.Sprintf(`{"key":%q,"error":"not yet"}`, claim["key"]))
}

func TestWhichNewJobsAreSkipped(t *testing.T) {
	for name, test := range map[string]struct {
		at, fields, want string
		headers          []string
	}{
		"in time":          {at: "02:44", fields: nightly, want: firstAttempt},
		"late":             {at: "02:46", fields: nightly, want: skippedWithoutGrant},
		"waiting":          {at: "12:00", fields: nightly + `,"wait":60`, want: skippedWithoutGrant},
		"reserved":         {at: "12:00", fields: nightly, headers: []string{"Task-Reserve", "true"}, want: skippedWithoutGrant},
		"every":            {at: "12:00", fields: `"every":86400`, want: firstAttempt},
		"keep":             {at: "12:00", fields: nightly + `,"keep":0`, want: firstAttempt},
		"start_within":     {at: "12:00", fields: nightly + `,"start_within":36000`, want: firstAttempt},
		"endless deadline": {at: "12:00", fields: nightly, headers: []string{"Task-Start-Within", "1e12"}, want: firstAttempt},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				newJob(t).at("11-04 "+test.at).claimUnlessNew(test.fields, test.want, test.headers...)
			})
		})
	}
}

func TestOnlyTheFirstRunOfANewJobIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		fields := nightly + `,"at_least":172800` // a skip does not start the interval
		j.at("11-04 12:00").claimUnlessNew(fields, skippedWithoutGrant)
		j.claim(fields, skippedWithoutGrant)

		j.at("11-05 12:00").wantOverdue("")
		j.claimUnlessNew(fields, firstAttempt)
	})
}

// laggingFollower is a backend whose own table is empty until a linearizable read.
type laggingFollower struct {
	server.Backend
	empty    server.Backend
	caughtUp atomic.Bool
}

func (b *laggingFollower) Read(ctx context.Context, read func(*locktable.Table, locktable.Time)) error {
	b.caughtUp.Store(true)
	return b.Backend.Read(ctx, read)
}

func (b *laggingFollower) ReadStale(read func(*locktable.Table, uint64, time.Duration)) {
	if b.caughtUp.Load() {
		b.Backend.ReadStale(read)
	} else {
		b.empty.ReadStale(read)
	}
}

func TestLaggingFollowerDoesNotTakeAJobForNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 12:00")
		j.reserveAndGiveUp()

		j.srv.UseBackend(&laggingFollower{Backend: j.srv.Backend, empty: servertest.Start(t).Backend})
		j.claimUnlessNew(nightly, firstAttempt)
	})
}

// firstClaimHook is a backend that calls before ahead of its first claim. An error fails that claim.
type firstClaimHook struct {
	server.Backend
	before func(claim node.Queued) error
	called atomic.Bool
}

func (b *firstClaimHook) Acquire(ctx context.Context, claim node.Queued, policy node.Policy) (locktable.Outcome, error) {
	if !b.called.Swap(true) {
		if err := b.before(claim); err != nil {
			return locktable.Outcome{}, err
		}
	}
	return b.Backend.Acquire(ctx, claim, policy)
}

func TestSkipOfANewJobIsOvertaken(t *testing.T) {
	for name, test := range map[string]struct {
		otherHost func(*job)
		want      string
	}{
		"by a skip":       {func(j *job) { j.claimUnlessNew(nightly, skippedWithoutGrant) }, skippedWithoutGrant},
		"by a grant":      {func(j *job) { j.claim(nightly, firstAttempt) }, "status=running attempt=1"},
		"by a success":    {func(j *job) { j.succeed(nightly) }, "status=done result=ok"},
		"by a failure":    {func(j *job) { j.fail(nightly) }, "status=claimed attempt=2"},
		"by the next run": {func(j *job) { j.at("11-05 02:30").reserveAndGiveUp() }, firstAttempt},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJob(t).at("11-04 12:00")
				j.srv.UseBackend(&firstClaimHook{Backend: j.srv.Backend, before: func(node.Queued) error {
					test.otherHost(j)
					return nil
				}})
				j.claimUnlessNew(nightly, test.want)
			})
		})
	}
}

func TestSkipOfANewJobIsLostInAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 12:00")
		lost := make(chan node.Queued, 1)
		j.srv.UseBackend(&firstClaimHook{Backend: j.srv.Backend, before: func(skip node.Queued) error {
			lost <- skip
			return node.ErrUnavailable
		}})
		j.srv.Problem(503, "unavailable", "POST", "/v1/tasks/t", "{"+nightly+"}", "Task-Skip-If-New", "true")
		j.claimUnlessNew(nightly, skippedWithoutGrant)

		// Even if the lost command turns up, it cannot skip a later run.
		j.at("11-05 12:00")
		if _, err := j.srv.Backend.Acquire(t.Context(), <-lost, node.Policy{NewKey: true}); err != nil {
			t.Fatal(err)
		}
		j.claimUnlessNew(nightly, firstAttempt)
	})
}

func TestSkipOfANewJobLeavesTheSequenceNumberUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 12:00")
		j.srv.OK("POST", "/v1/sessions", `{"id":"`+key(1)+`"}`)
		j.srv.UseBackend(&firstClaimHook{Backend: j.srv.Backend, before: func(node.Queued) error {
			j.fail(nightly)
			return nil
		}})

		fields := nightly + `,"session":"` + key(1) + `","key":"` + key(2) + `"`
		j.claimUnlessNew(fields, "status=claimed attempt=2", "Idempotency-Key", "1")
	})
}
