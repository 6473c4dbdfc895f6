package tasks

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

type historyCmd struct {
	Name cmdutil.Name `arg:"" predictor:"task" help:"Name of the task."`
	cmdutil.ClientFlags
}

func (*historyCmd) Help() string {
	return `The newest run comes first, and times are shown in the local time zone. The server
keeps the last 30 runs of each task that has a schedule or revisions.

Examples:

    doubledutch task history nightly`
}

// runResponse is a run in the history of a task.
type runResponse struct {
	cmdutil.Caller
	Outcome      string    `json:"outcome"`
	Scheduled    time.Time `json:"scheduled"`
	Revision     uint64    `json:"revision"`
	Attempts     int       `json:"attempts"`
	Started      time.Time `json:"started"`
	Duration     float64   `json:"duration"` // seconds
	Result       string    `json:"result"`
	Error        string    `json:"error"`
	Token        uint64    `json:"token"`
	EarlierError string    `json:"earlier_error"`
	SettledBy    string    `json:"settled_by"`
	CannotStart  string    `json:"cannot_start"`
	TriggeredBy  string    `json:"triggered_by"`
}

func (t *historyCmd) Run(console *cmdutil.Console) error {
	var history struct {
		Runs   []runResponse `json:"runs"`
		Pauses []taskPause   `json:"pauses"`
	}
	return t.Show(console, cmdutil.Request{Path: t.Name.Path("tasks") + "/history"}, &history, func() error {
		table := cmdutil.NewWrappingTable(console.Out)
		if len(history.Runs)+len(history.Pauses) == 0 {
			table.Line("The task has no past runs. Only tasks with a schedule or revisions have a history.")
			return table.Done()
		}

		table.Row("RUN", "OUTCOME", "ATTEMPTS", "OWNER", "STARTED", "DURATION", "RESULT")
		for runs, pauses := history.Runs, history.Pauses; len(runs)+len(pauses) > 0; {
			if len(pauses) > 0 && (len(runs) == 0 || pauses[0].Since.After(runs[0].Scheduled)) {
				pause := &pauses[0]
				table.Row(timeText(pause.Since), "paused", "-", cmdutil.Cell(pause.By), "-", "-", cmdutil.Cell(pause.details()))
				pauses = pauses[1:]
			} else {
				table.Row(runs[0].cells()...)
				runs = runs[1:]
			}
		}
		return table.Done()
	})
}

func (r *runResponse) cells() []string {
	run := timeText(r.Scheduled)
	started := timeText(r.Started)
	duration := ""
	if r.Revision > 0 {
		run = "revision " + cmdutil.FormatRevision(r.Revision)
	}
	if !r.Started.IsZero() && !r.Scheduled.IsZero() {
		started = cmdutil.FormatTimeNear(r.Started, r.Scheduled)
	}
	if r.Attempts > 0 || r.Duration > 0 {
		duration = cmdutil.FormatSeconds(r.Duration)
	}

	cells := []string{run, r.Outcome, strconv.Itoa(r.Attempts), r.Label(), started, duration, r.details()}
	for i := range cells {
		cells[i] = cmdutil.Cell(cells[i])
	}
	return cells
}

// details returns the result or the error of the run, and what else has happened to it.
func (r *runResponse) details() string {
	var parts []string
	if r.TriggeredBy != "" {
		parts = append(parts, "manual run, triggered by "+r.TriggeredBy)
		if r.Attempts == 0 && r.Token != 0 {
			parts = append(parts, "shares a scheduled run's attempt")
		}
	}
	if r.CannotStart != "" {
		parts = append(parts, "could not start: "+r.CannotStart)
	}

	parts = append(parts, cmp.Or(r.Result, r.Error))
	if r.SettledBy != "" {
		parts = append(parts, "settled by "+r.SettledBy)
	}
	if r.EarlierError != "" {
		parts = append(parts, "earlier error: "+r.EarlierError)
	}
	if r.Token != 0 && !r.Scheduled.IsZero() && r.Outcome != "succeeded" && r.Outcome != "running" {
		parts = append(parts, fmt.Sprint("fencing token ", r.Token))
	}

	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}
