package findings

import (
	"slices"
	"time"
)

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

func (t *tracker) update(latest *report, now time.Time) (changes []change) {
	t.observe(latest, now)
	for _, tracked := range t.entries {
		if event := t.dueEvent(tracked, now); event != "" {
			tracked.announced, tracked.reported = tracked.present, now
			changes = append(changes, change{now.UTC().Truncate(time.Second), event, tracked.finding})
		}
	}
	t.entries = slices.DeleteFunc(t.entries, func(tracked *entry) bool { return !tracked.present && !tracked.announced })
	return changes
}

// observe records which findings are present.
func (t *tracker) observe(latest *report, now time.Time) {
	listed := make(map[string]*finding, len(latest.Findings))
	failedTasks := map[string]bool{}
	for i := range latest.Findings {
		f := &latest.Findings[i]
		if listed[f.ID] = f; f.Kind == "task_failed" && f.needsAction() {
			failedTasks[f.name()] = true
		}
	}

	for _, tracked := range t.entries {
		f := listed[tracked.ID]
		delete(listed, tracked.ID)
		if tracked.listed = f != nil; tracked.listed {
			tracked.finding = *f
		}

		// An incomplete report does not show that an error has cleared, or that it has lasted. Nor has a
		// failed attempt cleared when its whole run fails.
		hasEscalated := tracked.Kind == "task_attempt_failed" && failedTasks[tracked.name()]
		if !tracked.listed && (latest.mayOmit(&tracked.finding) || hasEscalated) {
			tracked.present, tracked.since = tracked.announced, now
		} else if tracked.listed != tracked.present {
			tracked.present, tracked.since = tracked.listed, now
		}
	}

	for i := range latest.Findings {
		if f := listed[latest.Findings[i].ID]; f != nil {
			t.entries = append(t.entries, &entry{finding: *f, listed: true, present: true, since: now})
		}
	}
}

// dueEvent returns the event to print for tracked, or "".
func (t *tracker) dueEvent(tracked *entry, now time.Time) string {
	hasChanged := tracked.present != tracked.announced && now.Sub(tracked.since) >= t.delay
	isReminderDue := t.repeat > 0 && tracked.announced && now.Sub(tracked.reported) >= t.repeat
	switch {
	case hasChanged && tracked.present:
		return "new"
	case hasChanged:
		return "cleared"
	case isReminderDue && tracked.listed && tracked.needsAction():
		return "ongoing"
	}
	return ""
}
