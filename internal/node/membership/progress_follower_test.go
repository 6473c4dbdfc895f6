package membership

import (
	"slices"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A follower has 10 checks to reach the commit index that the leader has reported.
func TestFollowerStaysBehindUntilItReachesATargetInTime(t *testing.T) {
	var p followerProgress
	for _, step := range []struct {
		name               string
		checks             int
		applied, committed uint64
		behind             bool
	}{
		{"a first target", 1, 0, 100, false},
		{"reached in time", 1, 100, 200, false},
		{"a little behind", 10, 150, 300, false},
		{"behind for too long", 1, 150, 300, true},
		{"reached late", 1, 200, 300, true},
		{"the next one reached in time", 1, 300, 400, false},
		{"behind again", 11, 300, 500, true},
		{"caught up completely", 1, 500, 500, false},
	} {
		p.leaderStatus = &command.HelloResponse{CommittedIndex: step.committed}
		for range step.checks {
			p.observeApplied(step.applied)
		}
		if got := p.checksBehind > maxChecks || p.caughtUpLate; got != step.behind {
			t.Errorf("%s: got behind %t, want %t", step.name, got, step.behind)
		}
	}
}

// A snapshot on a thin link can take minutes to arrive.
func TestRequestInProgressCountsAsArrivingEntries(t *testing.T) {
	var p followerProgress
	p.observeReceived(0, true)
	if p.checksWithoutEntries != 0 {
		t.Errorf("got %d checks without entries", p.checksWithoutEntries)
	}
}

// A follower blames itself for 15 s, which are 30 checks, after one message has taken it a second.
func TestOnlyOneLongMessageMakesAFollowerSlow(t *testing.T) {
	slowThenIdle := func(checks int) []uint64 { return slices.Concat([]uint64{1, 1, 1}, make([]uint64, checks)) }
	for _, c := range []struct {
		name     string
		messages []uint64 // in progress at each check
		slow     bool
	}{
		{"idle", []uint64{0, 0, 0}, false},
		{"busy", []uint64{1, 3, 5}, false},
		{"half a second", []uint64{1, 1, 3, 3}, false},
		{"a second", []uint64{1, 1, 1}, true},
		{"while the leader may back off", slowThenIdle(29), true},
		{"afterwards", slowThenIdle(30), false},
	} {
		var p followerProgress
		for _, message := range c.messages {
			p.observeMessage(message)
		}
		if got := p.backoffChecksLeft > 0; got != c.slow {
			t.Errorf("%s: got slow %t, want %t", c.name, got, c.slow)
		}
	}
}
