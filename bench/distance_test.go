package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// serialServer takes three seconds for a request, and serves one at a time.
type serialServer chan struct{}

func (s serialServer) lock(context.Context, string) (held, error) {
	s.serve()
	return s, nil
}

func (s serialServer) unlock(context.Context) error {
	s.serve()
	return nil
}

func (serialServer) close() {}

func (s serialServer) serve() {
	s <- struct{}{}
	time.Sleep(3 * time.Second)
	<-s
}

func TestOpenLoopCountsQueueingButNotReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := openLoop(t.Context(), make(serialServer, 1), 3, func() time.Duration { return 2 * time.Second })
		if want := []time.Duration{3 * time.Second, 4 * time.Second, 5 * time.Second}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	})
}

// loggedServer appends its name to a log at each acquire.
type loggedServer struct {
	name string
	log  *string
}

func (s loggedServer) lock(context.Context, string) (held, error) {
	*s.log += s.name
	return s, nil
}

func (loggedServer) unlock(context.Context) error { return nil }

func (loggedServer) close() {}

func TestDistantSystemsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log string
		clients := []client{loggedServer{"a", &log}, loggedServer{"b", &log}}
		records, err := distance{perSecond: 1, acquires: 1}.alternate(t.Context(), 3, clients)
		if err != nil || log != "abbaab" || records[0].times.TotalCount() != 3 {
			t.Errorf("got the order %q and %v, want abbaab with three samples each", log, err)
		}
	})
}

func TestDistanceTableShowsWinsAndLosses(t *testing.T) {
	r := &distanceResults{Distances: []distanceResult{{
		Ping: 70.4, PerSecond: 14, Acquires: 200,
		Ours: []placeRun{{"a follower", 210, 300, 12}}, Etcd: []placeRun{{"a follower", 140, 150, 3}},
	}}}
	if text, want := r.summary(), "| 70.4 ms | 14 | 200 | a follower | 210 / 300 | 140 / 150 | 12.0 | 3.00 |"; !strings.Contains(text, want) {
		t.Errorf("the page does not have %q:\n%s", want, text)
	}
}

func TestDistanceSectionMatchesSavedResults(t *testing.T) {
	checkSection(t, &distanceResults{}, distanceFile, distanceMarks, "-distance")
}
