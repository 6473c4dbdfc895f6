package v1_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// election plays the replicas of an application that leads "outbox". They all have the same owner.
type election struct {
	srv  *servertest.Server
	ctx  context.Context
	stop context.CancelFunc
	all  sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	keys     int
	ordinary bool // the replicas use an ordinary lock instead
	term     time.Duration
}

// withElection runs test in virtual time. Each term lasts for term, until the test changes that.
func withElection(t *testing.T, term time.Duration, test func(t *testing.T, e *election)) {
	synctest.Test(t, func(t *testing.T) {
		e := &election{srv: servertest.Start(t), term: term}
		e.ctx, e.stop = context.WithCancel(t.Context())
		defer e.retire()
		test(t, e)
	})
}

func (e *election) change(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
}

// serveTerm campaigns, leads for one term, and resigns. It does so early if ctx ends.
func (e *election) serveTerm(ctx context.Context) {
	var lockKey, isElection string
	e.change(func() {
		e.keys++
		lockKey = key(e.keys)
		isElection = fmt.Sprint(!e.ordinary)
	})

	body := `{"owner":"shop","ttl":3600,"wait":3600,"key":"` + lockKey + `"}`
	if _, err := e.srv.Request(ctx, "POST", "/v1/locks/outbox", body, "Lock-Election", isElection); err == nil {
		var term time.Duration
		e.change(func() { term = e.term })
		pause(ctx, term)
	}
	e.srv.Do("DELETE", "/v1/locks/outbox", "", "Lock-Key", lockKey)
}

// startReplica starts a replica that pauses for gap after each term, and returns what stops it.
func (e *election) startReplica(gap time.Duration) (stop func()) {
	ctx, stop := context.WithCancel(e.ctx)
	e.all.Go(func() {
		for ctx.Err() == nil {
			e.serveTerm(ctx)
			pause(ctx, gap)
		}
	})
	synctest.Wait()
	return stop
}

func (e *election) retire() {
	e.stop()
	e.all.Wait()
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// wantFor checks at each new survey for the time d whether the election is reported.
func (e *election) wantFor(d time.Duration, want bool) {
	e.srv.T.Helper()
	const step = 1100 * time.Millisecond
	for elapsed := time.Duration(0); elapsed < d; elapsed += step {
		time.Sleep(step)
		if ids := findingIDs(e.srv); strings.Contains(ids, "short_terms:outbox") != want {
			e.srv.T.Fatalf("after %v: got the findings %q, want short_terms: %v", elapsed, ids, want)
		}
	}
}

const (
	// libraryPause is how long the client libraries pause after a term.
	libraryPause = 3 * time.Second
	// campaignMemory is how long the finding outlasts the last campaign.
	campaignMemory = 7 * time.Minute
)

func TestFailingLeadersAreReportedWithoutFlicker(t *testing.T) {
	for name, c := range map[string]struct {
		replicas    int
		term, after time.Duration
	}{
		"one fails at once":    {1, time.Millisecond, 16 * time.Second},
		"three fail at once":   {3, time.Millisecond, 7 * time.Second},
		"one fails after 30 s": {1, 30 * time.Second, 196 * time.Second},
		"two fail after 30 s":  {2, 30 * time.Second, 211 * time.Second},
		"one fails after 59 s": {1, 59 * time.Second, 370 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withElection(t, c.term, func(t *testing.T, e *election) {
				for range c.replicas {
					e.startReplica(libraryPause)
				}
				time.Sleep(c.after - libraryPause - time.Second)
				e.wantFor(time.Second, false)
				time.Sleep(libraryPause)
				e.wantFor(80*time.Second, true)

				if got := e.srv.Metric("stuck_lock", "short_terms", "outbox"); got != 1 {
					t.Errorf("got %v series for the alert, want 1", got)
				}
				found := parts(t, e.srv.OK("GET", "/v1/locks/outbox", ""), "attention")
				wantFields(t, found[0], "kind=short_terms severity=error")
			})
		})
	}
}

// The kubelet doubles its delay up to five minutes, and the application then takes time to start.
func TestShortTermsLastWhileRestartsBackOff(t *testing.T) {
	withElection(t, time.Second, func(_ *testing.T, e *election) {
		const startup = 30 * time.Second
		e.all.Go(func() {
			for delay := 10 * time.Second; e.ctx.Err() == nil; delay = min(2*delay, 5*time.Minute) {
				e.serveTerm(e.ctx)
				pause(e.ctx, delay+startup)
			}
		})

		time.Sleep(8 * time.Minute)
		e.wantFor(7*time.Minute, true)
	})
}

// No campaign has won at once for minutes when the lock first leaves the table.
func TestShortTermsLastWhenTheQueueRunsEmpty(t *testing.T) {
	withElection(t, 10*time.Second, func(_ *testing.T, e *election) {
		e.startReplica(libraryPause)
		e.startReplica(libraryPause)
		time.Sleep(3*time.Minute + 5*time.Second)

		e.change(func() { e.term = time.Millisecond })
		e.wantFor(20*time.Second, true)
	})
}

func TestShortTermsClearWhenALeaderStays(t *testing.T) {
	for term, recovery := range map[time.Duration]time.Duration{
		time.Second:      10 * time.Second,
		12 * time.Second: 24 * time.Second,
		45 * time.Second: time.Minute,
	} {
		withElection(t, term, func(_ *testing.T, e *election) {
			e.startReplica(libraryPause)
			time.Sleep(8*(term+libraryPause) - time.Second)
			e.change(func() { e.term = time.Hour })

			e.wantFor(recovery-2*time.Second, true)
			time.Sleep(4 * time.Second)
			e.wantFor(5*time.Second, false)
		})
	}
}

// The finding advises this for work that is meant to be short.
func TestShortTermsClearWithAnOrdinaryLock(t *testing.T) {
	withElection(t, time.Second, func(_ *testing.T, e *election) {
		e.startReplica(libraryPause)
		time.Sleep(time.Minute)
		e.wantFor(time.Second, true)

		e.change(func() { e.ordinary = true })
		time.Sleep(campaignMemory)
		e.wantFor(20*time.Second, false)
	})
}

// No log entry follows the last term, so the table's clock stands still.
func TestRetiredElectionLosesItsFindingOnAnIdleServer(t *testing.T) {
	withElection(t, time.Millisecond, func(_ *testing.T, e *election) {
		e.startReplica(libraryPause)
		time.Sleep(time.Minute)
		e.wantFor(time.Second, true)

		e.retire()
		time.Sleep(campaignMemory)
		e.wantFor(5*time.Second, false)
	})
}

func TestRollingDeploymentsAreNoFailure(t *testing.T) {
	for name, surge := range map[string]bool{"new replica first": true, "old replica first": false} {
		t.Run(name, func(t *testing.T) {
			withElection(t, time.Hour, func(_ *testing.T, e *election) {
				var replicas []func()
				for range 12 {
					replicas = append(replicas, e.startReplica(libraryPause))
				}

				for range 3 {
					for i, stop := range replicas { // the oldest first, so that each of them leads
						if surge {
							replicas[i] = e.startReplica(libraryPause)
						}
						stop()
						e.wantFor(2*time.Second, false)
						if !surge {
							replicas[i] = e.startReplica(libraryPause)
						}
					}
					e.wantFor(15*time.Second, false)
					time.Sleep(45 * time.Second)
				}

				e.retire()
				e.wantFor(5*time.Second, false)
			})
		})
	}
}

// Each deployment stops all replicas, one after the other, and starts the new ones two minutes later.
func TestDeploymentsWithDowntimeAreNoFailure(t *testing.T) {
	withElection(t, time.Hour, func(_ *testing.T, e *election) {
		for range 3 {
			var replicas []func()
			for range 12 {
				replicas = append(replicas, e.startReplica(libraryPause))
			}
			e.wantFor(10*time.Second, false)
			time.Sleep(time.Minute)

			for _, stop := range replicas {
				stop()
				e.wantFor(time.Second, false)
			}
			time.Sleep(2 * time.Minute)
			e.wantFor(time.Second, false)
		}
	})
}
