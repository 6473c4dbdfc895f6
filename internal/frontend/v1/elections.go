package v1

import (
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// The lock table forgets an election that has neither a leader nor a candidate, which is just when an
// operator looks for it: its candidates may all be crashing. This file adds such elections to responses,
// for as long as this node remembers a campaign.

// markElection sets lock.Election if the lock is an election between two terms.
func (s *Frontend) markElection(lock *locktable.LockInfo) {
	if lock.NumHolders == 0 && !lock.Election {
		lock.Election = s.config.Recent.Incidents(lock.Name).Campaigned
	}
}

// possibleElections lists the locks that the table takes for elections, and those in the sorted
// campaigns. It reads no other lock.
func possibleElections(table *locktable.Table, campaigns []string) lockSource {
	return func(prefix, after string, limit, perLock int) []locktable.LockInfo {
		page := table.Campaigned(prefix, after, limit, perLock)

		first, _ := slices.BinarySearch(campaigns, max(prefix, after+"\x00"))
		i := 0 // the position of name in page
		for _, name := range campaigns[first:] {
			for i < len(page) && page[i].Name < name {
				i++
			}
			if i >= limit || !strings.HasPrefix(name, prefix) {
				break
			}
			if i == len(page) || page[i].Name != name {
				page = slices.Insert(page, i, describeLock(table, name, perLock))
			}
		}
		return page[:min(len(page), limit)]
	}
}
