package run

import (
	"fmt"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/schedule"
)

// lateStart is part of the result of a run that was too late to start, as opposed to a paused one. That
// wording is replicated state, and so is fixed.
const lateStart = " would start "

// warnOfHostZone explains a skipped run whose --cron seems to be meant in the host's time zone, as
// it is if a crontab has the same expression. The warning is never suppressed, so cron mails it.
func (j *job) warnOfHostZone(skipReason string) {
	if j.cmd.Cron == "" || j.cmd.Timezone != "" || !strings.Contains(skipReason, lateStart) {
		return
	}
	plan, err := schedule.Cron(string(j.cmd.Cron), "")
	if err != nil { // a newer server may accept more
		return
	}

	_, offset := j.start.Zone()
	hostTimeAsUTC := j.start.Add(time.Duration(offset) * time.Second)
	if isScheduledMinute(plan, hostTimeAsUTC) && !isScheduledMinute(plan, j.start) {
		j.print(fmt.Sprintf("warning: task %q was skipped. --cron is in UTC, but this call came at its time in the host's zone. "+
			"Pass that zone's name, as in --timezone America/New_York, or --timezone UTC to keep the schedule", j.cmd.task()))
	}
}

// isScheduledMinute reports whether plan has a run in the minute that contains at.
func isScheduledMinute(plan *schedule.Schedule, at time.Time) bool {
	start, _, err := plan.Slot(at)
	return err == nil && at.Sub(start) < time.Minute
}
