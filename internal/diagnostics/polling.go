package diagnostics

import "fmt"

// All Polling findings share one row, which shows the heaviest. One that names a long lease outranks
// any number of polls, and both stay below ShortTTL.
const (
	pollingWeight     = 100
	longPollingWeight = 150
)

// polls reports a lock on which many try-lock requests have failed.
func (a *analysis) polls() {
	polls := a.incidents.Polls
	if polls < manyPolls {
		return
	}

	finding := a.add(Polling, pollingWeight+float64(min(polls, 9999))/200,
		fmt.Sprintf("%d try-lock requests failed in the last hour", polls),
		fmt.Sprintf("Clients are polling: %d try-lock requests failed in the last hour, most recently from %s.",
			polls, Owner(a.incidents.PollOwner)),
		"Wait in the queue instead (wait, or timeout in the text and classic APIs). It is fair and takes only one request.",
		Figure{"polls", float64(polls)})
	a.nameLongHolder(finding)
}

// nameLongHolder adds the oldest lease to a Polling finding if it is long, because waiting would not
// help against a hung holder. The finding remains a notice: a leader that was elected with try-locks
// looks the same.
func (a *analysis) nameLongHolder(finding *Finding) {
	// A rate limit or a paused lock rejects requests whatever its holders do.
	if len(a.lock.Holders) == 0 || a.lock.Per > 0 || a.lock.Paused {
		return
	}

	holder := &a.lock.Holders[0]
	usual := usualOf(a.table.History(a.lock.Name, usualHolds), completed)
	if !a.isLong(holder, usual) {
		return
	}

	// Recurring work has more past leases than a leader, and so comes first.
	finding.Weight = longPollingWeight + float64(usual.n)

	held := a.now.Sub(holder.Since)
	lease := fmt.Sprintf("%s has held %q for %s", Owner(holder.Owner), a.lock.Name, FormatDuration(held))
	finding.Summary = lease + "; " + finding.Summary
	finding.Text += fmt.Sprintf(" %s. %s", lease, usual)
	finding.Advice = "A long lease is normal for a leader. If this holder should have finished, check its process. " +
		"In the client libraries, set a maximum holding time, so that a hung holder loses its lease."
	finding.Figures = append(finding.Figures, Figure{"held_for", held.Seconds()}, Figure{"usual", usual.longest.Seconds()})
}
