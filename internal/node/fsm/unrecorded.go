package fsm

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
	"github.com/doubledutch-lock/doubledutch/internal/schedule"
)

// loseUnrecordedAttempts keeps a table that is restored at the time now from repeating the tasks that
// must not repeat, and returns the names of those that may have run since the backup.
func loseUnrecordedAttempts(table *locktable.Table, now time.Time) []string {
	// The node would raise an older backup's cluster version before it serves. Doing it here gives the
	// tasks the history and the verdicts that a lost attempt needs.
	table.Apply(table.Now(), []*command.Command{command.FromRaise(&command.Raise{Version: command.PreviousVersion})})

	// If this machine's clock is behind the backup's, the cluster continues from the latter.
	if wall, _ := table.Calendar(table.Now()); now.Before(time.Unix(0, wall)) {
		now = time.Unix(0, wall)
	}
	return table.LoseUnrecordedAttempts(func(spec task.Spec) (start, end int64, ok bool) {
		plan, err := parseSchedule(spec)
		if err != nil {
			return 0, 0, false // this server rejects its claims too
		}
		from, until, err := plan.Slot(now)
		return from.UnixNano(), until.UnixNano(), err == nil
	})
}

func parseSchedule(spec task.Spec) (*schedule.Schedule, error) {
	if spec.Cron == "" {
		return schedule.Every(spec.Every)
	}
	return schedule.Cron(spec.Cron, spec.Zone)
}
