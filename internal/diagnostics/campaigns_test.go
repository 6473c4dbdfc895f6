package diagnostics

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// applyCampaigns applies the campaigns of a candidate that is elected at once, and of its standbys.
func applyCampaigns(r *Recorder, name string, standbys int) {
	cmds := []*command.Command{command.FromAcquire(&command.Acquire{Name: name, Candidate: true})}
	r.Applied(cmds, []locktable.Outcome{{Code: locktable.Granted}}, nil)
	for range standbys {
		r.Applied(cmds, []locktable.Outcome{{Code: locktable.Waiting}}, []locktable.Event{{Kind: locktable.EventQueued, Lock: name}})
	}
}

func applyExpiry(r *Recorder, name string) {
	r.Applied(nil, nil, []locktable.Event{{Kind: locktable.EventExpired, Lock: name}})
}

func visited(r *Recorder) map[string]Incidents {
	all := map[string]Incidents{}
	r.Each(func(name string, incidents Incidents) { all[name] = incidents })
	return all
}

func TestEveryCampaignOfALogEntryIsRecorded(t *testing.T) {
	var cmds []*command.Command
	var outcomes []locktable.Outcome
	var events []locktable.Event
	for _, name := range []string{"won", "queued", "queued too", "ordinary"} {
		cmds = append(cmds, command.FromAcquire(&command.Acquire{Name: name, Candidate: name != "ordinary"}))
		if name == "won" {
			outcomes = append(outcomes, locktable.Outcome{Code: locktable.Granted})
			continue
		}
		outcomes = append(outcomes, locktable.Outcome{Code: locktable.Waiting})
		events = append(events, locktable.Event{Kind: locktable.EventQueued, Lock: name})
	}
	r := NewRecorder(time.Now)

	r.Applied(cmds, outcomes, events)

	if got, want := slices.Sorted(maps.Keys(visited(r))), []string{"queued", "queued too", "won"}; !slices.Equal(got, want) {
		t.Errorf("got campaigns for %q, want %q", got, want)
	}
}

func TestCampaignsDoNotHideProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder(time.Now)
		for i := range 2 * maxLocks {
			applyCampaigns(r, fmt.Sprint("tenant-", i), 0)
		}
		applyExpiry(r, "report")
		applyExpiry(r, "outbox")
		applyCampaigns(r, "outbox", 0)

		all := visited(r)
		if got := all["report"]; got.Lost != 1 || got.Campaigned {
			t.Errorf("report: got %+v, want only an expiry", got)
		}
		if got := all["outbox"]; got.Lost != 1 || !got.Campaigned {
			t.Errorf("outbox: got %+v, want an expiry and a campaign", got)
		}
	})
}

func TestProblemsDoNotHideCampaigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder(time.Now)
		for i := range 2 * maxLocks {
			applyExpiry(r, fmt.Sprint("key-", i))
		}
		applyCampaigns(r, "outbox", 0)

		if !r.Incidents("outbox").Campaigned || !visited(r)["outbox"].Campaigned {
			t.Error("the campaign was not recorded")
		}
	})
}

func TestHealthyElectionsDoNotEvictAFailingOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder(time.Now)
		tenants := 0
		startTenants := func(n int) {
			time.Sleep(time.Minute)
			for range n {
				tenants++
				applyCampaigns(r, fmt.Sprint("tenant-", tenants), manyShortTerms)
			}
			time.Sleep(time.Second)
		}

		startTenants(maxCampaigns)
		applyCampaigns(r, "outbox", 0)
		startTenants(maxCampaigns / 2)
		applyCampaigns(r, "outbox", 0)
		startTenants(2 * maxCampaigns)

		if all := visited(r); !all["outbox"].Campaigned || len(all) > maxCampaigns {
			t.Errorf("got %+v for the failing election, among %d", all["outbox"], len(all))
		}
	})
}

func TestRetiredElectionsAreEvictedBeforeAnyOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder(time.Now)
		for i := range manyShortTerms * (maxCampaigns - 1) {
			applyCampaigns(r, fmt.Sprint("retired-", i/manyShortTerms), 0)
		}

		time.Sleep(campaignMemory)
		applyCampaigns(r, "first", 0)
		applyCampaigns(r, "second", 0)

		if !r.Incidents("first").Campaigned {
			t.Error("a recent campaign was evicted")
		}
	})
}

func TestOldestElectionIsEvictedWhateverItsVacanciesBeforeAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder(time.Now)
		for range manyShortTerms {
			applyCampaigns(r, "repaired", 0)
		}
		time.Sleep(campaignMemory)
		applyCampaigns(r, "repaired", 0)

		time.Sleep(time.Second)
		for i := range maxCampaigns {
			applyCampaigns(r, fmt.Sprint("tenant-", i), 0)
		}

		if r.Incidents("repaired").Campaigned {
			t.Error("a newer election was evicted instead")
		}
	})
}
