package replication_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// How long a renewal may wait for a fence once the leader could commit it.
var maxRenewalDelay = node.LAN.Election*3/5 + 4*cluster.RetryInterval

// The follower gives up on a release that the leader has yet to commit. A read index of the same term
// does not include it.
func TestReleaseInProgressIsNotResent(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		c.beforePropose.once(func() { time.Sleep(200 * time.Millisecond) })
		deliver := c.Withhold(isForward)
		go deliver()
		c.Intercept(func(*command.PeerResponse) error {
			time.Sleep(time.Millisecond) // until the first copy is in the leader's queue
			return nil
		})

		MustPropose(t, c.follower, releaseValue("db"), locktable.Released)
	})
}

// A follower is elected between two attempts. A call to itself could be delayed until after it has
// proposed the batch.
func TestElectedFollowerDoesNotForwardToItself(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		time.Sleep(time.Second)
		c.Isolate(c.leader.Addr(), true)
		released := startProposal(t, c.follower, releaseValue("db"))
		var forwarded atomic.Bool
		c.Withhold(func(req *command.PeerRequest) bool { return isForward(req) && !forwarded.Swap(true) })

		c.follower.Engine.StartElection(c.follower.Raft().CurrentTerm())

		if r := Receive(t, released); r.Out.Code != locktable.Released {
			t.Errorf("got code %d, error %v", r.Out.Code, r.Err)
		}
		if forwarded.Load() {
			t.Error("the new leader has forwarded the release to itself")
		}
	})
}

// The follower is elected before it has applied its release, and Raft rejects its first barriers.
func TestFailedBarrierIsNoFence(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		c.beforeApply.once(func() { time.Sleep(node.LAN.Election) })
		c.loseResponse(func() {
			imitateTransfer(c.follower)
			c.replaceLeader(c.follower)
		})

		MustPropose(t, c.follower, releaseValue("db"), locktable.Released)

		if !c.follower.Engine.IsLeader() {
			t.Error("the follower was not elected")
		}
	})
}

func TestOutcomeStaysUnknownWithoutQuorum(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.loseResponse(func() { c.Isolate(c.follower.Addr(), true) })
		start := time.Now()

		_, err := c.follower.Propose(t.Context(), releaseValue("db"))

		assertUnknown(t, err)
		if took := time.Since(start); took > cluster.LeaderWait+2*cluster.RetryInterval {
			t.Errorf("the release took %v", took)
		}
	})
}

func TestShutdownEndsWaitForFence(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.loseResponse(c.loseAllResponses)
		released := startProposal(t, c.follower, releaseValue("db"))
		start := time.Now()

		if err := c.follower.Close(); err != nil {
			t.Fatal(err)
		}

		assertUnknown(t, Receive(t, released).Err)
		if took := time.Since(start); took > cluster.LeaderWait/2 {
			t.Errorf("the shutdown took %v", took)
		}
	})
}

// The leader commits forwarded commands, but the follower cannot learn the outcome of a release.
func TestRenewalDoesNotWaitLongForFence(t *testing.T) {
	for name, obstruct := range map[string]func(trio){
		"follower applies nothing": func(c trio) {
			c.beforeApply.once(func() { time.Sleep(3 * time.Second) })
			c.loseResponse(func() {})
		},
		"reads fail": func(c trio) { c.loseResponse(c.loseReadIndexes) },
	} {
		t.Run(name, func(t *testing.T) {
			withTrio(t, func(t *testing.T, c trio) {
				MustAcquire(t, c.leader, AcquireCmd("db", "a", 0), locktable.Granted)
				time.Sleep(100 * time.Millisecond)
				obstruct(c)
				released := startProposal(t, c.follower, releaseValue("other"))
				start := time.Now()

				MustPropose(t, c.follower, renewCmd("a", 0), locktable.Renewed)

				if took := time.Since(start); took > maxRenewalDelay {
					t.Errorf("the renewal took %v, want at most %v", took, maxRenewalDelay)
				}
				assertUnknown(t, Receive(t, released).Err)
				time.Sleep(3 * time.Second)
			})
		})
	}
}

func (c trio) loseReadIndexes() {
	c.Intercept(func(resp *command.PeerResponse) error {
		if resp.GetReadIndex() != nil {
			return errResponseLost
		}
		return nil
	})
}

// A short partition breaks a release. A holder with a TTL of 3 s renews through the same follower,
// to which Raft sends no entries for seconds after the partition.
func TestRenewalAfterShortPartitionKeepsLease(t *testing.T) {
	for length := 200 * time.Millisecond; length <= 1600*time.Millisecond; length += 200 * time.Millisecond {
		t.Run(length.String(), func(t *testing.T) {
			withTrio(t, func(t *testing.T, c trio) {
				acquire := AcquireCmd("db", "a", 0)
				acquire.Ttl = int64(3 * time.Second)
				MustAcquire(t, c.leader, acquire, locktable.Granted)
				time.Sleep(900 * time.Millisecond)
				c.loseResponse(func() { c.Isolate(c.follower.Addr(), true) })
				released := startProposal(t, c.follower, releaseValue("other"))
				MustPropose(t, c.leader, TryLockCmd("traffic"), locktable.Granted)
				time.AfterFunc(length, func() { c.Isolate(c.follower.Addr(), false) })
				time.Sleep(100 * time.Millisecond)

				MustPropose(t, c.follower, renewCmd("a", 0), locktable.Renewed)

				if err := Receive(t, released).Err; err != nil && !errors.Is(err, node.ErrUnknown) {
					t.Errorf("the release has taken effect, but got the error %v", err)
				}
			})
		})
	}
}

// The follower has lost its leader and lacks entries, so it does not even wait for catchUpTimeout.
func TestFenceGivesUpAtOnceAfterPartition(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.loseResponse(func() { c.Isolate(c.follower.Addr(), true) })
		released := startProposal(t, c.follower, releaseValue("db"))
		MustPropose(t, c.leader, TryLockCmd("traffic"), locktable.Granted)
		time.Sleep(1600 * time.Millisecond)

		c.Isolate(c.follower.Addr(), false)
		for c.follower.Cluster.LeaderAddress() == "" {
			time.Sleep(time.Millisecond)
		}
		start := time.Now()

		Receive(t, released)
		if took := time.Since(start); took > cluster.RetryInterval {
			t.Errorf("the follower has waited for %v after it found its leader", took)
		}
	})
}

// leaveBatchQueued has the leader commit the first command of the next forwarded batch after 200 ms,
// while the follower gets the given failures at once.
func (c trio) leaveBatchQueued(failures ...command.WireOutcome_Failure) {
	c.beforePropose.once(func() { time.Sleep(200 * time.Millisecond) })
	c.AnswerNextForward(func(req *command.PeerRequest) *command.PeerResponse {
		forward := req.GetForward()
		forward.Commands = forward.GetCommands()[:1]
		go c.leader.Replicator.HandleForward(context.Background(), req.GetTerm(), forward)
		time.Sleep(time.Millisecond)
		return failedResponse(failures...)
	})
}

func failedResponse(failures ...command.WireOutcome_Failure) *command.PeerResponse {
	forwarded := &command.Forwarded{}
	for _, failure := range failures {
		forwarded.Outcomes = append(forwarded.Outcomes, &command.WireOutcome{Failure: failure})
	}
	return &command.PeerResponse{Op: &command.PeerResponse_Forwarded{Forwarded: forwarded}}
}

// The leader gives up on a release that it still commits, and rejects the acquire behind it.
func TestUnknownOutcomeInSameTermIsFenced(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		c.leaveBatchQueued(command.WireOutcome_OUTCOME_UNKNOWN, command.WireOutcome_STOPPING)

		batch := proposeAll(t, c.follower, releaseValue("db"), setValue("db", "b"))

		assertCode(t, batch[0], locktable.Released)
		assertCode(t, batch[1], locktable.Granted)
	})
}

// The leader has neither committed a release nor accepted the acquire behind it.
func TestResentEndOfBatchKeepsItsOrder(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		c.AnswerNextForward(func(*command.PeerRequest) *command.PeerResponse {
			return failedResponse(command.WireOutcome_OUTCOME_UNKNOWN, command.WireOutcome_STOPPING)
		})

		batch := proposeAll(t, c.follower, releaseValue("db"), setValue("db", "b"))

		assertCode(t, batch[0], locktable.Released)
		assertCode(t, batch[1], locktable.Granted)
	})
}

// The batch that is to overtake a release fails, so that release may still be in the leader's queue.
func TestFailedBatchIsNoFence(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		c.leaveBatchQueued(command.WireOutcome_OUTCOME_UNKNOWN)
		released := startProposal(t, c.follower, releaseValue("db"))
		c.AnswerNextForward(func(*command.PeerRequest) *command.PeerResponse {
			return failedResponse(command.WireOutcome_OVERLOADED)
		})

		if r := Receive(t, released); r.Out.Code != locktable.Released {
			t.Errorf("got code %d, error %v; want the outcome of the first copy", r.Out.Code, r.Err)
		}
	})
}

// The new leader accepts no batch, so only its term can be the fence.
func TestLaterTermIsAFence(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		c.third.Replicator.CloseQueue()
		c.loseResponse(func() { c.replaceLeader(c.third) })
		MustPropose(t, c.follower, releaseValue("db"), locktable.Released)
	})
}
