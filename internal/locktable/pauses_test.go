package locktable

import (
	"testing"
	"time"
)

func TestPauseFromVersion11CountsFromTheRaise(t *testing.T) {
	const raised = Time(5 * time.Second)
	table := New(testSettings())
	apply(t, table, "raise 11; limit api pause")

	// Two leaders in a row may propose the same raise.
	for _, now := range []Time{raised, 2 * raised} {
		table.Apply(now, parseEntry(table, "raise 12"))
		if since, known := table.PausedSince("api"); !known || since != raised {
			t.Errorf("at %d, got %d and %t, want a pause since %d", now, since, known, raised)
		}
	}
}
