package replication_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// These tests are about the background commands that clean up after a client that has gone.

// An in-memory server applies a revocation at once, so the acquire must not still be in the queue.
func TestRevocationDoesNotOvertakeAcquireInMemory(t *testing.T) {
	for name, wait := range map[string]time.Duration{"try-lock": 0, "waiting acquire": time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := Open(t, "")
				gone, cancel := context.WithCancel(t.Context())
				cancel()

				for range 20 { // the leader loop would race with the revocation
					acquire, policy := AcquireCmd("db", node.NewKey(), wait), node.Policy{NewKey: true}
					if _, err := n.Acquire(gone, acquire, policy); err == nil {
						n.Abandon(acquire, policy)
					}
					synctest.Wait()
				}
				MustAcquire(t, n, AcquireCmd("db", "next", 0), locktable.Granted)
			})
		})
	}
}

func TestRevocationIsResentIfLeaderIsStopping(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		acquire := AcquireCmd("db", "gone", 0)
		MustAcquire(t, c.follower, acquire, locktable.Granted)

		rejected := make(chan *command.Command, 1)
		c.AnswerNextForward(func(req *command.PeerRequest) *command.PeerResponse {
			rejected <- req.GetForward().GetCommands()[0]
			outcomes := []*command.WireOutcome{{Failure: command.WireOutcome_STOPPING}}
			return &command.PeerResponse{Op: &command.PeerResponse_Forwarded{Forwarded: &command.Forwarded{Outcomes: outcomes}}}
		})
		c.follower.Abandon(acquire, node.Policy{NewKey: true})
		if cmd := Receive(t, rejected); cmd.GetRevoke() == nil {
			t.Fatalf("the leader has rejected %v, want the revocation", cmd)
		}

		MustAcquire(t, c.leader, AcquireCmd("db", "next", time.Second), locktable.Granted)
	})
}
