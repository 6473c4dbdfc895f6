package v1

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// This file skips the first run of a cron job that was deployed long after its scheduled time.
//
// The lock table grants a task's very first claim however late it is, but it skips that run for a
// claim that cannot start. The frontend therefore submits such a claim before the client's own,
// which then finds the run skipped. Two things protect the runs of an existing job:
//
//   - The frontend looks for the task's record only after a linearizable read.
//   - The lock table decides again, in log order. It skips neither a run that has had an attempt,
//     nor one whose schedule it has seen in time. So it does not matter if another host's claim
//     overtakes the extra one, or if an election delays it.

// headerSkipIfNew asks for the skip.
const headerSkipIfNew = "Task-Skip-If-New"

// wantsSkipIfNew reports whether the client has asked for the skip, and the claim's options allow it.
func wantsSkipIfNew(call *call, claim *command.ClaimTask) bool {
	if call.R.Header.Get(headerSkipIfNew) != "true" || claim.GetSchedule().GetCron() == "" {
		return false
	}

	// The header counts even if its deadline is too long to be stored.
	hasOwnDeadline := claim.GetSchedule().GetStartWithin() > 0 || call.R.Header.Get(headerStartWithin) != ""
	recordExpires := claim.GetKeep() >= 0
	return !hasOwnDeadline && !recordExpires
}

// skipIfNew skips the claim's run if the job is new and the run is too late. The lateness must come
// from a linearizable read, which has brought this node's table up to date. After an error, the
// claim must not be submitted, because it could be granted.
func (s *Frontend) skipIfNew(call *call, claim *command.ClaimTask, lateness time.Duration) error {
	if lateness <= task.FirstRunDeadline {
		return nil
	}
	if hasRecord := s.taskNow(claim.GetName()).Status != 0; hasRecord {
		return nil
	}

	// The lock key and the sequence number stay unused, for the client's own claim.
	skip := proto.CloneOf(claim)
	skip.Key = service.NewKey()
	skip.Request = 0
	skip.Wait = 0
	skip.CannotStart = "the job is new"

	outcome, err := s.svc.Acquire(call, skip, service.Policy{NewKey: true})
	if err != nil {
		return err
	}
	if outcome.Code != locktable.NotClaimable && outcome.Code != locktable.SlotPassed {
		return apierr.FromOutcome(&outcome)
	}
	return nil
}
