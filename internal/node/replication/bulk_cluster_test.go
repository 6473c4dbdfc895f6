package replication_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// startRound sends that many requests with a full batch of renewals each. It returns a channel with
// the error of each request's last renewal.
func startRound(t *testing.T, n *Node, requests int) <-chan error {
	errs := make(chan error, requests)
	for range requests {
		batch := make([]node.Proposal, 512)
		for i := range batch {
			batch[i].Command = command.FromRenew(&command.Renew{Name: "db", Key: Key("a")})
		}
		go func() {
			n.ProposeAll(t.Context(), batch)
			errs <- batch[len(batch)-1].Err
		}()
		synctest.Wait()
	}
	return errs
}

func TestBulkRequestsWaitForLeaderOnlyOnce(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.Kill(c.leader.Addr())
		c.Kill(c.third.Addr())
		start := time.Now()
		errs := startRound(t, c.follower, 8)

		for range 8 {
			if err := Receive(t, errs); !errors.Is(err, node.ErrUnavailable) && !errors.Is(err, node.ErrUnknown) {
				t.Errorf("got error %v, want that of a missing leader", err)
			}
		}
		if took := time.Since(start); took >= cluster.RequestTimeout {
			t.Errorf("the last request has failed after %v", took)
		}
	})
}

func TestWaitingBulkRequestsSurviveElection(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.Kill(c.leader.Addr())
		errs := startRound(t, c.follower, 4)
		for range 4 {
			if err := Receive(t, errs); err != nil {
				t.Error(err)
			}
		}
	})
}

// A revocation must not be followed by the requests that it has overtaken.
func TestAccessChangeRejectsWaitingBulkRequests(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		addAccessToken(t, c.leader, "first")
		c.beforePropose.once(func() { time.Sleep(time.Second) })
		errs := startRound(t, c.leader, 6)
		addAccessToken(t, c.leader, "second")

		rejected := 0
		for range 6 {
			if err := Receive(t, errs); errors.Is(err, node.ErrOverloaded) && !errors.Is(err, node.ErrUnknown) {
				rejected++
			}
		}
		if rejected != 3 { // one was in flight, one was queued, and one has entered with the change
			t.Errorf("%d requests were rejected, want 3", rejected)
		}
	})
}
