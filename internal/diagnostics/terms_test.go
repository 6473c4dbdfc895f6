package diagnostics

import (
	"fmt"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// relay plays the terms of the election "shard".
type relay struct {
	*scene
	leader *command.Acquire
}

func candidate(owner string) *command.Acquire {
	return &command.Acquire{Name: "shard", Owner: owner, Candidate: true}
}

func newRelay(t *testing.T) *relay {
	s := newScene(t)
	return &relay{s, s.hold(candidate("replica-0"))}
}

// passOn ends the term after the time term. The next leader campaigns delay after that end, or before
// it if delay is negative.
func (r *relay) passOn(term, delay time.Duration, owner string) {
	resign := command.FromRelease(&command.Release{Name: "shard", Key: r.leader.GetKey()})
	r.leader = candidate(owner)

	if delay < 0 {
		r.pass(term + delay)
		r.wait(r.leader)
		r.pass(-delay)
		r.apply(resign, locktable.Released)
		return
	}

	r.pass(term)
	r.apply(resign, locktable.Released)
	r.pass(delay)
	r.hold(r.leader)
}

// kill lets the term end by expiry, ttl after its last renewal. The next leader campaigns a second
// before that.
func (r *relay) kill(ttl time.Duration, owner string) {
	r.apply(command.FromRenew(&command.Renew{Name: "shard", Key: r.leader.GetKey(), Ttl: int64(ttl)}), locktable.Renewed)
	r.leader = candidate(owner)

	r.pass(ttl - time.Second)
	r.wait(r.leader)
	r.pass(time.Second)
}

// Each replacement has a new name, and the timing of a handover.
func TestKilledLeadersAreNoHandovers(t *testing.T) {
	r := newRelay(t)
	for terms := 1; terms <= 8; terms++ {
		r.kill(10*time.Second, fmt.Sprint("pod-", terms))
		if terms < 7 {
			r.want("shard", "")
		} else {
			r.want("shard", "short_terms", "killed")
		}
	}
}

// Each successor has the timing of a handover, but only the terms of killed leaders count.
func TestShortTermsThatEndInDifferentWays(t *testing.T) {
	r := newRelay(t)
	r.passOn(40*time.Second, time.Second, "pod-0")
	for i := range manyShortTerms {
		r.kill(10*time.Second, fmt.Sprint("successor-", i))
		r.want("shard", "")
		r.passOn(4*time.Second, time.Second, fmt.Sprint("pod-", i+1))
	}

	r.want("shard", "short_terms", "the last 11 terms lasted at most 40s", "belonged to successor-4.")
}

// Each step of a rolling deployment moves the shard, and its replicas notice that a moment apart.
func TestRebalancedShardIsNoFailure(t *testing.T) {
	r := newRelay(t)
	delays := []time.Duration{-3 * time.Second, 900 * time.Millisecond, -time.Millisecond, 3 * time.Second}

	for step := 1; step <= 24; step++ {
		r.passOn(4*time.Second, delays[step%len(delays)], fmt.Sprint("replica-", step%3))
		r.want("shard", "")
	}
}

func TestFailuresAreReportedLateOnlyIfTheyLookLikeHandovers(t *testing.T) {
	for name, c := range map[string]struct {
		replicas    int
		term, delay time.Duration
		wantAfter   int
	}{
		"one replica":                {1, 3 * time.Second, 3 * time.Second, 6},
		"two fail at once":           {2, time.Millisecond, time.Second, 6},
		"two fail after 30 s":        {2, 30 * time.Second, -27 * time.Second, 7},
		"a restart takes 10 s":       {100, 3 * time.Second, 10 * time.Second, 6},
		"a restart takes 5.5 min":    {1, 3 * time.Second, 330 * time.Second, 6},
		"two fail as one comes back": {2, 3 * time.Second, time.Millisecond, usualHolds},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRelay(t)
			for terms := 1; terms <= 2*usualHolds; terms++ {
				r.passOn(c.term, c.delay, fmt.Sprint("replica-", terms%c.replicas))
				if isReported := len(r.findings("shard")) > 0; isReported != (terms >= c.wantAfter) {
					t.Fatalf("after %d terms: got the findings %+v", terms, r.findings("shard"))
				}
			}
		})
	}
}

// A crontab calls "run --election". With shorter gaps, that cannot be told from a crash loop.
func TestTermsThatAreMinutesApartAreNoFailure(t *testing.T) {
	r := newRelay(t)
	for range 2 * manyShortTerms {
		r.passOn(2*time.Second, 7*time.Minute, "cron")
		r.want("shard", "")
	}
}
