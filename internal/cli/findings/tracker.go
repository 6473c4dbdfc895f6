package findings

import (
	"slices"
	"time"
)

// tracker turns a series of reports into the changes that "findings --watch" prints. A finding can
// come and go between two reports, and should then alert nobody, so a change must last for a while.
//
// For example, with a delay of 30 s, a finding that is listed from 0 s to 100 s is "new" at 30 s
// and "cleared" at 130 s. If it is listed again at 110 s, it is neither cleared nor new a second
// time. One that is listed for only 20 s is never printed.
type tracker struct {
	delay   time.Duration // how long a change must last
	repeat  time.Duration // the interval between reminders of an error; 0 for none
	entries []*entry      // in order of appearance
}

// entry is the state of one finding. present is what the reports show, and announced is what the
// user has been told. Printing an event makes announced equal to present.
//
//	present   announced   Next event
//	yes       no          "new", once this state has lasted for the delay
//	yes       yes         "ongoing", at each repeat interval, for an error that is listed
//	no        yes         "cleared", once this state has lasted for the delay
//	no        no          none; the entry is dropped
type entry struct {
	finding // as it was last listed

	// listed means that the latest report has the finding. It differs from present only for an
	// announced finding whose absence proves nothing; see observe.
	listed    bool
	present   bool
	announced bool

	since     time.Time // when present last changed
	printedAt time.Time // when the latest event was printed
}

// update takes the next report, and returns the changes to print.
func (t *tracker) update(latest *report, now time.Time) (changes []change) {
	t.observe(latest, now)

	for _, tracked := range t.entries {
		if event := t.dueEvent(tracked, now); event != "" {
			tracked.announced = tracked.present
			tracked.printedAt = now
			changes = append(changes, change{now.UTC().Truncate(time.Second), event, tracked.finding})
		}
	}

	t.entries = slices.DeleteFunc(t.entries, func(tracked *entry) bool { return !tracked.present && !tracked.announced })
	return changes
}

// observe records which findings are present, and adds entries for those that have none.
func (t *tracker) observe(latest *report, now time.Time) {
	untracked := make(map[string]*finding, len(latest.Findings)) // by ID
	failedTasks := map[string]bool{}
	for i := range latest.Findings {
		f := &latest.Findings[i]
		untracked[f.ID] = f
		if f.Kind == "task_failed" && f.needsAction() {
			failedTasks[f.name()] = true
		}
	}

	for _, tracked := range t.entries {
		f := untracked[tracked.ID]
		delete(untracked, tracked.ID)

		// A failed attempt is no longer listed once its whole run has failed, but has not cleared.
		hasEscalated := tracked.Kind == "task_attempt_failed" && failedTasks[tracked.name()]
		tracked.listed = f != nil
		switch {
		case tracked.listed:
			tracked.finding = *f
			tracked.setPresent(true, now)
		case latest.mayOmit(&tracked.finding) || hasEscalated:
			// The report shows neither that the finding has cleared nor that it has lasted. So a
			// change that has not been printed yet is forgotten.
			tracked.setPresent(tracked.announced, now)
		default:
			tracked.setPresent(false, now)
		}
	}

	for i := range latest.Findings { // in the order of the report, which the map has lost
		if f := untracked[latest.Findings[i].ID]; f != nil {
			t.entries = append(t.entries, &entry{finding: *f, listed: true, present: true, since: now})
		}
	}
}

// setPresent starts the delay if present changes.
func (e *entry) setPresent(present bool, now time.Time) {
	if e.present != present {
		e.present = present
		e.since = now
	}
}

// dueEvent returns the event to print for tracked, or "".
func (t *tracker) dueEvent(tracked *entry, now time.Time) string {
	hasChanged := tracked.present != tracked.announced && now.Sub(tracked.since) >= t.delay
	isReminderDue := t.repeat > 0 && tracked.announced && now.Sub(tracked.printedAt) >= t.repeat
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
