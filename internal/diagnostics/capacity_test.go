package diagnostics

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestResourcesAreReportedNearTheirLimits(t *testing.T) {
	for name, c := range map[string]struct {
		used map[locktable.Resource]uint64 // of 1,000
		want string
	}{
		"just below":       {map[locktable.Resource]uint64{locktable.ResourceText: 799, locktable.ResourceTasks: 799}, ""},
		"text":             {map[locktable.Resource]uint64{locktable.ResourceText: 800}, "80% of the limit on text"},
		"tasks":            {map[locktable.Resource]uint64{locktable.ResourceTasks: 800}, "80% of the limit on task records"},
		"into the reserve": {map[locktable.Resource]uint64{locktable.ResourceText: 1100}, "110% of the limit on text"},
		"locks":            {map[locktable.Resource]uint64{locktable.ResourceLocks: 800}, "80% of the limit on locks (--max-locks)"},
		"leases":           {map[locktable.Resource]uint64{locktable.ResourceClaims: 800}, "80% of the limit on leases and waiters (--max-leases)"},
		"sessions":         {map[locktable.Resource]uint64{locktable.ResourceSessions: 800}, "80% of the limit on sessions (--max-sessions)"},
	} {
		view := Cluster{Self: "n1", Members: []Member{{Name: "n1", Voter: true, Leader: true, Reachable: true}}}
		for resource, used := range c.used {
			view.Capacities = append(view.Capacities, locktable.Capacity{Resource: resource, Used: used, Limit: 1000})
		}
		switch found := view.Analyze(time.Now()); {
		case c.want == "" && len(found) == 0:
		case c.want == "" || len(found) != 1:
			t.Errorf("%s: got %+v, want %q", name, found, c.want)
		case found[0].Kind != NearServerLimit || !found[0].NeedsAction() || !strings.HasPrefix(found[0].Summary, c.want):
			t.Errorf("%s: got %+v, want an error that starts with %q", name, found[0], c.want)
		}
	}
}

func TestFullestResourceIsReportedForTheClusterAndForTheNode(t *testing.T) {
	view := Cluster{
		Self:        "n1",
		Members:     []Member{{Name: "n1", Voter: true, Leader: true, Reachable: true}},
		Connections: locktable.Capacity{Resource: ResourceConnections, Used: 900, Limit: 1000},
		Capacities: []locktable.Capacity{
			{Resource: locktable.ResourceText, Used: 850, Limit: 1000},
			{Resource: locktable.ResourceTasks, Used: 990, Limit: 1000},
			{Resource: locktable.ResourceLocks, Used: 860, Limit: 1000},
			{Resource: ResourceWaitingRequests, Used: 810, Limit: 1000},
		},
	}

	got := map[string]string{}
	for _, finding := range view.Analyze(time.Now()) {
		got[finding.Lock] = finding.Summary
	}
	want := map[string]string{
		"cluster": "99% of the limit on task records is used",
		"n1":      "90% of the limit on connections (--max-connections) is used",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLowLimitOnLocksIsReportedOnlyOnceReached(t *testing.T) {
	for _, test := range []struct {
		used, limit uint64
		findings    int
	}{{98, 99, 0}, {99, 99, 1}, {80, 100, 1}} {
		found := nearLimit("cluster", locktable.Capacity{Resource: locktable.ResourceLocks, Used: test.used, Limit: test.limit})
		if len(found) != test.findings {
			t.Errorf("%+v: got %+v", test, found)
		}
	}
}
