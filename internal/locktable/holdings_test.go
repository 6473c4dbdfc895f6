package locktable

import (
	"fmt"
	"strings"
	"testing"
)

// searchInTurns returns ann's holdings on locks, and the steps of the longest turn.
func searchInTurns(table *Table, filter HoldingFilter, limit, maxSteps int) (found string, longest int) {
	filter.Client = func(owner, _ string) bool { return owner == "ann" }

	var rows []string
	for page := (HoldingPage{More: true}); page.More; {
		page = table.Holdings(&filter, page.Last, limit, maxSteps)
		longest = max(longest, page.Steps)
		for _, holding := range page.Holdings {
			if holding.Waiter != nil {
				rows = append(rows, fmt.Sprintf("%s@%d", holding.Name, holding.Waiter.Position))
			} else {
				rows = append(rows, holding.Name)
			}
		}
	}
	return strings.Join(rows, " "), longest
}

func TestHoldingsAreTheSameInTurnsOfAnySize(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire a db shared ttl=9 owner=ann; acquire b db shared ttl=9 owner=bob; acquire c db shared ttl=9 owner=ann",
		"acquire d db ttl=9 wait=9 owner=bob; acquire e db ttl=9 wait=9 owner=ann",
		"acquire f cache ttl=9 owner=bob; acquire g db2 ttl=9 owner=ann; acquire h mail ttl=9 owner=ann")

	const stepsOfDB = 6
	for limit := 1; limit <= 6; limit++ {
		for maxSteps := 1; maxSteps <= 13; maxSteps++ {
			found, longest := searchInTurns(table, HoldingFilter{}, limit, maxSteps)
			if found != "db db db@2 db2 mail" || longest >= maxSteps+stepsOfDB {
				t.Errorf("limit %d, %d steps: found %q, in turns of up to %d steps", limit, maxSteps, found, longest)
			}
		}
	}
}

func TestHoldingsExamineNoLockThatTheFilterExcludes(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire a cache ttl=9 owner=ann; acquire b db ttl=9 owner=ann",
		"acquire c db2 ttl=9 owner=ann; acquire d mail ttl=9 owner=ann")

	for _, c := range []struct {
		filter HoldingFilter
		want   string
		steps  int
	}{
		{HoldingFilter{Prefix: "db"}, "db db2", 4},
		{HoldingFilter{Prefix: "db", Exact: true}, "db", 2},
		{HoldingFilter{Prefix: "d", Exact: true}, "", 0},
		{HoldingFilter{Name: func(name string) bool { return name == "mail" }}, "mail", 5},
	} {
		if found, steps := searchInTurns(table, c.filter, 9, 99); found != c.want || steps != c.steps {
			t.Errorf("found %q in %d steps, want %q in %d", found, steps, c.want, c.steps)
		}
	}
}
