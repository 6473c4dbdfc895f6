package locks

import (
	"errors"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// TaskFlags are the flags of run and task claim about the task and its schedule.
type TaskFlags struct {
	Keep        cmdutil.WaitDuration     `default:"forever" placeholder:"DURATION" help:"How long the task counts as done (default ${default})."`
	Every       cmdutil.PositiveDuration `placeholder:"DURATION" help:"Once in each period of this length."`
	Cron        cmdutil.NonEmpty         `placeholder:"EXPRESSION" help:"Once for each time of this cron expression, by the cluster's calendar."`
	Timezone    cmdutil.NonEmpty         `aliases:"zone" env:"DOUBLEDUTCH_TIMEZONE,DOUBLEDUTCH_ZONE" placeholder:"NAME" help:"Time zone of the cron expression, such as Europe/Zurich (default: UTC). Alias: --zone."`
	StartWithin cmdutil.PositiveDuration `placeholder:"DURATION" help:"With --every or --cron: leave out a run that would begin later than this after its time (default: until the next time; without --keep, the first run of a cron expression: a minute)."`
	MaxAttempts uint32                   `placeholder:"N" help:"Most attempts, over all machines (default: no limit)."`
}

// Scheduled reports whether the task is done once in each slot of a schedule.
func (t *TaskFlags) Scheduled() bool { return t.Every > 0 || t.Cron != "" }

// CheckSchedule refuses flags that need others.
func (t *TaskFlags) CheckSchedule() error {
	switch {
	case t.Timezone != "" && t.Cron == "":
		return errors.New("--timezone (--zone) needs --cron")
	case t.StartWithin > 0 && !t.Scheduled():
		return errors.New("--start-within needs a schedule: give --every or --cron as well")
	}
	return nil
}

func (t *TaskFlags) TaskOptions() []dd.TaskOption {
	options := []dd.TaskOption{
		dd.Keep(t.Keep.Value()), dd.MaxAttempts(int(t.MaxAttempts)), dd.Every(t.Every.Value()), dd.Cron(string(t.Cron), string(t.Timezone)),
	}
	if t.StartWithin > 0 {
		options = append(options, dd.StartWithin(t.StartWithin.Value()))
	}
	return options
}
