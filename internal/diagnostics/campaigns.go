package diagnostics

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// An election without a leader or a candidate is not in the lock table, so only the memory of its
// campaigns lets shortTerms find it. That memory is bounded, and healthy elections must not push a
// failing one out of it.
//
// They differ in how often a candidate finds the election vacant. For example, a service starts, and
// leads 10,000 tenants: each of those elections is vacant once, however many standbys follow. A leader
// in a crash loop finds its election vacant at every restart.

const (
	// maxCampaigns is the number of elections whose campaigns a Recorder remembers.
	maxCampaigns = 4096
	// evictedCampaigns is the number that one eviction forgets, so that a flood of names is cheap.
	evictedCampaigns = maxCampaigns / 4
)

// campaigns has the recent campaigns of each election, by its name.
type campaigns map[string]campaignStreak

// campaignStreak describes the campaigns for one election since it last had none for campaignMemory.
type campaignStreak struct {
	latest    time.Time
	vacancies int // how many of them found no leader, up to manyShortTerms
}

func (s campaignStreak) isRecent(now time.Time) bool { return now.Sub(s.latest) < campaignMemory }

// add records a campaign. wasVacant means that its candidate was elected at once.
func (c campaigns) add(name string, wasVacant bool, now time.Time) {
	streak, isKnown := c[name]
	if !isKnown && len(c) >= maxCampaigns {
		c.evict(now)
	}

	if !streak.isRecent(now) {
		streak.vacancies = 0
	}
	if wasVacant {
		streak.vacancies = min(streak.vacancies+1, manyShortTerms)
	}
	streak.latest = now
	c[name] = streak
}

// forgetOld forgets the elections that have had no campaign for campaignMemory.
func (c campaigns) forgetOld(now time.Time) {
	maps.DeleteFunc(c, func(_ string, streak campaignStreak) bool { return !streak.isRecent(now) })
}

// evict makes room for evictedCampaigns elections. If too few are old, it forgets those with the fewest
// vacancies, the oldest first.
func (c campaigns) evict(now time.Time) {
	c.forgetOld(now)

	names := slices.SortedFunc(maps.Keys(c), func(a, b string) int {
		first, second := c[a], c[b]
		return cmp.Or(cmp.Compare(first.vacancies, second.vacancies), first.latest.Compare(second.latest))
	})
	excess := max(0, len(names)-(maxCampaigns-evictedCampaigns))
	for _, name := range names[:excess] {
		delete(c, name)
	}
}
