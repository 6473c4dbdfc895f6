package v1

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// Below command.VersionTaskGate, the lock table grants a scheduled run however late it is.

// skipIfLate completes the granted claim a as skipped if its run would start too late, and then
// replaces out.
func (s *Frontend) skipIfLate(c *call, a *command.ClaimTask, limit time.Duration, out *locktable.Outcome) error {
	t := out.Task
	if t == nil {
		return nil
	}
	if k := a.GetSchedule(); t.NewSchedule && t.Attempts == 1 && k.GetStartWithin() == 0 && k.GetCron() != "" && a.GetKeep() < 0 {
		limit = task.FirstRunDeadline
	}
	if limit == 0 || t.SlotEnd == 0 {
		return nil
	}
	clock, scheduled := s.wallClockSince(out.Now, t.Since), time.Unix(0, t.SlotStart).UTC()
	late := clock.at(t.Since).Sub(scheduled)
	if late <= limit {
		return nil
	}
	why := fmt.Sprintf("%s%s would start %s late, and the limit is %s", task.SkippedPrefix, scheduled.Format("2006-01-02 15:04 MST"), late.Round(time.Second), limit)
	if t.Text != "" {
		why += fmt.Sprintf("; the previous attempt failed: %.200s", t.Text)
	}
	skipped, err := s.svc.Do(c, command.FromFinishTask(&command.FinishTask{Name: a.GetName(), Key: a.GetKey(), Text: why}))
	if err == nil && skipped.Code != locktable.Finished {
		err = taskError(&skipped)
	}
	if err != nil {
		return err
	}
	*out = skipped
	out.Code = locktable.NotClaimable
	return nil
}
