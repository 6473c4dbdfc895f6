package findings

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// pollInterval is the pause between requests. Most findings appear because time passes, so no event
// announces them.
const pollInterval = 2 * time.Second

// watch prints the changes between the results of load until ctx ends.
func (cmd *Cmd) watch(ctx context.Context, w io.Writer, load func() (report, error)) error {
	known := tracker{delay: cmd.For.Value(), repeat: cmd.Repeat.Value()}
	for {
		r, err := load()
		if exitcode.Of(err) == exitcode.Unavailable {
			r = outage(err)
		} else if err != nil {
			return err
		}
		for _, c := range known.update(&r, time.Now()) {
			if err := c.print(w, cmd.JSON); err != nil {
				return err
			}
		}
		if err := cmdutil.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

const outageID = "unavailable"

// outage stands in for the report when no server responds. It says nothing about other findings.
func outage(err error) report {
	return report{Truncated: true, Findings: []finding{{
		ID: outageID, Kind: outageID, Subject: "node", Names: []string{}, Severity: "error", Title: "Server unavailable",
		Summary: err.Error(), Text: err.Error(), Advice: "Check that a quorum of the nodes is running, and that this host can reach them.",
		Figures: map[string]float64{},
	}}}
}

// change is a finding that has appeared, is ongoing, or has cleared.
type change struct {
	Time  time.Time `json:"time"`
	Event string    `json:"event"`
	finding
}

func (c *change) print(w io.Writer, asJSON bool) error {
	line := fmt.Sprintf("%s  %-7s  %-6s  %s  %s", c.Time.Format(time.RFC3339), c.Event, cmdutil.Cell(c.Severity), cmdutil.Cell(c.Title), c.name())
	switch {
	case asJSON:
		text, err := json.Marshal(c)
		if err != nil {
			return err
		}
		line = cmdutil.PrintableJSON(string(text))
	case c.Event != "cleared":
		line += "  " + cmdutil.Cell(c.Summary)
	}
	_, err := fmt.Fprintln(w, line)
	return err
}

// tracker turns a series of reports into changes.
type tracker struct {
	delay   time.Duration // how long a change must last
	repeat  time.Duration // the interval between reminders of an error; 0 for none
	entries []*entry      // in order of appearance
}

type entry struct {
	finding
	listed             bool // in the latest report
	present, announced bool
	since              time.Time // when present last changed
	reported           time.Time // when the latest change was printed
}

func (t *tracker) update(r *report, now time.Time) (changes []change) {
	t.observe(r, now)
	for _, e := range t.entries {
		if event := t.dueEvent(e, now); event != "" {
			e.announced, e.reported = e.present, now
			changes = append(changes, change{now.UTC().Truncate(time.Second), event, e.finding})
		}
	}
	t.entries = slices.DeleteFunc(t.entries, func(e *entry) bool { return !e.present && !e.announced })
	return changes
}

// observe records which findings are present.
func (t *tracker) observe(r *report, now time.Time) {
	listed := make(map[string]*finding, len(r.Findings))
	failedTasks := map[string]bool{}
	for i := range r.Findings {
		f := &r.Findings[i]
		if listed[f.ID] = f; f.Kind == "task_failed" && f.needsAction() {
			failedTasks[f.name()] = true
		}
	}
	for _, e := range t.entries {
		f := listed[e.ID]
		delete(listed, e.ID)
		if e.listed = f != nil; e.listed {
			e.finding = *f
		}
		// An incomplete report does not show that an error has cleared, or that it has lasted. Nor has a
		// failed attempt cleared when its whole run fails.
		hasEscalated := e.Kind == "task_attempt_failed" && failedTasks[e.name()]
		if !e.listed && (r.mayOmit(&e.finding) || hasEscalated) {
			e.present, e.since = e.announced, now
		} else if e.listed != e.present {
			e.present, e.since = e.listed, now
		}
	}
	for i := range r.Findings {
		if f := listed[r.Findings[i].ID]; f != nil {
			t.entries = append(t.entries, &entry{finding: *f, listed: true, present: true, since: now})
		}
	}
}

// dueEvent returns the event to print for e, or "".
func (t *tracker) dueEvent(e *entry, now time.Time) string {
	hasChanged := e.present != e.announced && now.Sub(e.since) >= t.delay
	isReminderDue := t.repeat > 0 && e.announced && now.Sub(e.reported) >= t.repeat
	switch {
	case hasChanged && e.present:
		return "new"
	case hasChanged:
		return "cleared"
	case isReminderDue && e.listed && e.needsAction():
		return "ongoing"
	}
	return ""
}
