package fsm

import (
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const (
	// minEntriesPerCheck is odd, so that alternating acquires and releases are both checked.
	minEntriesPerCheck = 7
	// itemsPerEntry is how many items of the table each entry pays for. A check takes time linear in
	// their number.
	itemsPerEntry = 4
)

// invariantSampler checks the lock table's invariants after a sample of entries. Only race builds
// use it, so that every test of such a build, even a black-box test, also checks the table.
//
// A larger table is checked less often, which keeps the cost per entry constant. For example, a
// table with 10 leases is checked after about every 12th entry, and one with 10,000 after about
// every 5,000th.
type invariantSampler struct {
	check     func(*locktable.Table) error
	unchecked int // the entries since the last check
}

// newInvariantSampler returns nil, unless this is a race build. The invariants know only the real
// cluster versions, so they do not apply to a test's imaginary schema.
func newInvariantSampler(schema *command.Schema) *invariantSampler {
	if !isRaceBuild || schema != command.Current {
		return nil
	}
	return &invariantSampler{check: (*locktable.Table).CheckInvariants}
}

// afterEntry returns the table's violations if a check is due.
func (s *invariantSampler) afterEntry(table *locktable.Table, index uint64) error {
	stats := table.Stats()
	items := stats.Locks + stats.Holders + stats.Waiters + stats.Tasks + stats.TaskWaiters +
		stats.Sessions + stats.Spent + stats.History

	s.unchecked++
	if s.unchecked < minEntriesPerCheck+items/itemsPerEntry {
		return nil
	}

	s.unchecked = 0
	if err := s.check(table); err != nil {
		return fmt.Errorf("the lock table violates its invariants after log entry %d: %w", index, err)
	}
	return nil
}
