package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// LoseUnrecordedAttempts keeps a table that is restored from a backup from repeating the tasks whose
// last attempt was at-most-once, or the only one allowed. Each of their runs that could have started
// since the backup becomes unknown or failed. It returns the names of the tasks that had such a run.
//
// It takes fencing tokens, so it must follow RaiseTokensAfterRestore. It does not move the wall clock,
// and like BumpEpoch, it is not a command.
func (t *Table) LoseUnrecordedAttempts(latest task.LatestPeriod) (names []string) {
	// An older backup lacks the history and the verdicts that a lost attempt needs. Its node raises it the
	// rest of the way, after the first reading. Its fencing tokens have already been given the time since
	// the backup, and from the next level on, that reading would add that time again.
	t.raiseLevel(legacy.VersionClockTokens - 1)

	for name, record := range t.tasks.Copy().Scan {
		if !record.MustNotRepeat() {
			continue
		}

		// A claim that was reserved or undelivered may have started its work since.
		if claimant := record.Claimant(); claimant != nil {
			t.markDelivered(claimant, 0)
			t.tasks.Confirm(record)
		}
		if t.tasks.LoseUnrecordedAttempts(record, latest) {
			t.tasks.Serve(record.Lock())
			names = append(names, name)
		}
	}

	t.recharge()
	t.tasks.PruneRuns(MaxHistory(t.settings), historyTextLimit(t.settings))
	return names
}
