package fsm

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
	"github.com/doubledutch-lock/doubledutch/internal/schedule"
)

// loseUnrecordedAttempts keeps a table that is restored at the time now from repeating the tasks that
// must not repeat, and returns the names of those that may have run since the backup.
//
// Only now tells which run of a job that is. So if there is such a job, a clock that has not been set
// is an error. One that is merely behind the backup's gets a warning, because the backup's clock may be
// the wrong one, and an operator could not correct that.
func loseUnrecordedAttempts(table *locktable.Table, now time.Time, log *slog.Logger) ([]string, error) {
	// If this machine's clock is behind the backup's, the cluster continues from the latter.
	wall, _ := table.Calendar(table.Now())
	latest := time.Unix(0, wall)
	if now.After(latest) {
		latest = now
	}

	hasJob := false
	names := table.LoseUnrecordedAttempts(func(spec task.Spec) (start, end int64, ok bool) {
		hasJob = true
		plan, err := parseSchedule(spec)
		if err != nil {
			return 0, 0, false // this server rejects its claims too
		}
		from, until, err := plan.Slot(latest)
		return from.UnixNano(), until.UnixNano(), err == nil
	})

	switch {
	case !hasJob:
	case now.Before(time.Unix(0, locktable.ClockOrigin)):
		return nil, fmt.Errorf("this machine's clock shows %s, but the restore needs the correct time to keep "+
			"at-most-once jobs from repeating a run; set the clock, and restore again", now.UTC().Format(time.RFC3339))
	case now.Before(latest):
		log.Warn("this machine's clock is behind the backup's, so at-most-once jobs can repeat their latest run",
			"clock", now.UTC(), "backup", latest.UTC())
	}
	return names, nil
}

func parseSchedule(spec task.Spec) (*schedule.Schedule, error) {
	if spec.Cron == "" {
		return schedule.Every(spec.Every)
	}
	return schedule.Cron(spec.Cron, spec.Zone)
}
