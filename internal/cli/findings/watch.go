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
	known := tracker{delay: cmd.For.Value()}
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

// change is a finding that has appeared or cleared.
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
	case c.Event == "new":
		line += "  " + cmdutil.Cell(c.Summary)
	}
	_, err := fmt.Fprintln(w, line)
	return err
}

// tracker turns a series of reports into changes.
type tracker struct {
	delay   time.Duration // how long a change must last
	entries []*entry      // in order of appearance
}

type entry struct {
	finding
	present, announced bool
	since              time.Time // when present last changed
}

func (t *tracker) update(r *report, now time.Time) (changes []change) {
	listed := make(map[string]*finding, len(r.Findings))
	for i := range r.Findings {
		listed[r.Findings[i].ID] = &r.Findings[i]
	}
	for _, e := range t.entries {
		f := listed[e.ID]
		delete(listed, e.ID)
		// An incomplete report does not show that an error has cleared, or that it has lasted.
		if f == nil && r.Truncated && e.ID != outageID {
			e.present, e.since = e.announced, now
			continue
		}
		if present := f != nil; present != e.present {
			e.present, e.since = present, now
		}
		if f != nil {
			e.finding = *f
		}
	}
	for i := range r.Findings {
		if f := listed[r.Findings[i].ID]; f != nil {
			t.entries = append(t.entries, &entry{finding: *f, present: true, since: now})
		}
	}
	for _, e := range t.entries {
		if e.present == e.announced || now.Sub(e.since) < t.delay {
			continue
		}
		event := "cleared"
		if e.announced = e.present; e.present {
			event = "new"
		}
		changes = append(changes, change{now.UTC().Truncate(time.Second), event, e.finding})
	}
	t.entries = slices.DeleteFunc(t.entries, func(e *entry) bool { return !e.present && !e.announced })
	return changes
}
