package v1

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// Below command.VersionTaskGate, the lock table grants a scheduled run however late it is.

// skipIfLate completes a granted claim as skipped if its run would start too late, and then
// replaces outcome.
func (s *Frontend) skipIfLate(call *call, claim *command.ClaimTask, limit time.Duration, outcome *locktable.Outcome) error {
	info := outcome.Task
	if info == nil {
		return nil
	}

	if schedule := claim.GetSchedule(); info.NewSchedule && info.Attempts == 1 &&
		schedule.GetStartWithin() == 0 && schedule.GetCron() != "" && claim.GetKeep() < 0 {
		limit = task.FirstRunDeadline
	}
	if limit == 0 || info.SlotEnd == 0 {
		return nil
	}

	clock, scheduled := s.wallClockSince(outcome.Now, info.Since), time.Unix(0, info.SlotStart).UTC()
	late := clock.at(info.Since).Sub(scheduled)
	if late <= limit {
		return nil
	}

	reason := fmt.Sprintf("%s%s would start %s late, and the limit is %s",
		task.SkippedPrefix, scheduled.Format("2006-01-02 15:04 MST"), late.Round(time.Second), limit)
	if info.Text != "" {
		reason += fmt.Sprintf("; the previous attempt failed: %.200s", info.Text)
	}
	skipped, err := s.svc.Do(call, command.FromFinishTask(&command.FinishTask{
		Name: claim.GetName(),
		Key:  claim.GetKey(),
		Text: reason,
	}))
	if err == nil && skipped.Code != locktable.Finished {
		err = taskError(&skipped)
	}
	if err != nil {
		return err
	}

	*outcome = skipped
	outcome.Code = locktable.NotClaimable
	return nil
}
