package replication_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// Time in the queue counts towards the timeout of 5 s, even if each batch completes in time (L1).
func TestStallIncludesQueueTime(t *testing.T) {
	const batchTime = 4 * time.Second

	// Each function returns a node whose batches call delay.
	for name, open := range map[string]func(t *testing.T, delay func()) *Node{
		"on the leader": func(t *testing.T, delay func()) *Node {
			_, leader := OpenTrioWith(t, &node.Simulation{BeforePropose: delay}).Leader()
			return leader
		},
		"on a follower": func(t *testing.T, delay func()) *Node {
			c := OpenTrio(t)
			c.Intercept(func(resp *command.PeerResponse) error {
				if resp.GetForwarded() != nil {
					delay()
				}
				return nil
			})
			return c.Followers()[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var slow atomic.Bool
				n := open(t, func() {
					if slow.Load() {
						time.Sleep(batchTime)
					}
				})
				slow.Store(true)
				defer slow.Store(false)

				start := time.Now()
				first := StartAcquire(t.Context(), n, AcquireCmd("first", "a", 0), node.Policy{})
				second := StartAcquire(t.Context(), n, AcquireCmd("second", "b", 0), node.Policy{})

				if got := Receive(t, first); got.Err != nil || time.Since(start) < batchTime {
					t.Fatalf("the first request returned after %v, with the error %v", time.Since(start), got.Err)
				}
				got := Receive(t, second)
				if took := time.Since(start); got.Err == nil || took < 5*time.Second || took > 6*time.Second {
					t.Errorf("the second request returned after %v, with the error %v; want an error after 5 to 6 s", took, got.Err)
				}
			})
		})
	}
}

// A follower's call hangs until its client has been given up. The call then fails, and the stall
// detector runs while the follower pauses before its next attempt.
func TestFollowerRecoversFromStalledCall(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		broken := make(chan struct{})
		c.loseResponse(func() { <-broken })
		_, err := c.follower.Propose(t.Context(), TryLockCmd("sent"))
		assertUnknown(t, err)

		_, err = c.follower.Propose(t.Context(), TryLockCmd("stalled"))
		if !errors.Is(err, node.ErrUnavailable) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("an acquire during the stall got error %v, want a rejection", err)
		}

		time.Sleep(replication.StallCheckInterval - cluster.RetryInterval/2)
		close(broken)
		time.Sleep(replication.StallCheckInterval)
		MustPropose(t, c.follower, TryLockCmd("later"), locktable.Granted)
	})
}

// The follower is elected, so its fence is a barrier, which waits until it has applied its log.
func TestWaitForFenceTimesOut(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		resume := make(chan struct{})
		defer close(resume)
		c.beforeApply.once(func() { <-resume })
		c.loseResponse(func() { c.replaceLeader(c.follower) })
		assertUnknown(t, ReceiveWithin(t, 6*time.Second, startProposal(t, c.follower, releaseValue("db"))).Err)
	})
}

// Any other error would reach the client as an internal error.
func TestReadThatCannotCatchUpIsUnavailable(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		resume := make(chan struct{})
		defer close(resume)
		c.beforeApply.once(func() { <-resume })
		MustPropose(t, c.leader, releaseValue("db"), locktable.NotHeld)
		if err := c.follower.Read(t.Context(), func(*locktable.Table, locktable.Time) {}); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("got error %v, want ErrUnavailable", err)
		}
	})
}
