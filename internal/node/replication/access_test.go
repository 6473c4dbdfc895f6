package replication_test

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// addAccessToken creates an access token through n, and returns when the change is settled.
func addAccessToken(t *testing.T, n *Node, name string) {
	t.Helper()
	a := &command.AccessToken{Name: name, Rights: []string{"admin"}, Sha256: make([]byte, sha256.Size), Sha1Twice: make([]byte, sha1.Size)}
	out, err := n.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a}))
	for errors.Is(err, node.ErrNotYetSupported) { // the new cluster has not raised its version yet
		time.Sleep(time.Second)
		out, err = n.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a}))
	}
	if err != nil || out.Code != locktable.Done {
		t.Fatal(out, err)
	}
	n.SyncAccessTokens(t.Context())
}

func TestSettledAccessChangeIsOnAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		addAccessToken(t, c.Followers()[0], "0")
		for i, through := range append(c.Followers(), c.Followers()[0]) {
			start := time.Now()
			addAccessToken(t, through, string(rune('a'+i)))
			for name, n := range c.Nodes {
				if known := len(n.AccessTokens().All); known != i+2 {
					t.Errorf("%s has %d of %d access tokens", name, known, i+2)
				}
			}
			if took := time.Since(start); took >= replication.AccessTimeout {
				t.Errorf("the change took %v", took)
			}
		}
	})
}

// preemptingContext delays every lookup of a value. One occurs after a node has read the version of
// the access tokens for a command, and before it queues that command.
type preemptingContext struct {
	context.Context
	delay time.Duration
}

func (c preemptingContext) Value(key any) any {
	time.Sleep(c.delay)
	return c.Context.Value(key)
}

// Clients whose permissions do not change are not disturbed.
func TestAccessChangesUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Commits must take virtual time, which passes only while all goroutines are blocked. Otherwise a
		// whole change could overtake a preempted client, whose request would rightly be rejected.
		const writeLatency = time.Millisecond
		c := OpenTrioWith(t, (&Disks{LogLatency: writeLatency}).Simulation())
		ctx := preemptingContext{t.Context(), writeLatency * 9 / 10}
		name, leader := c.Leader()
		addAccessToken(t, leader, "ann")
		var clients sync.WaitGroup
		defer clients.Wait()
		var over atomic.Bool
		defer over.Store(true)
		for through, n := range c.Nodes {
			for i := range 5 {
				clients.Go(func() {
					for !over.Load() {
						key := node.NewKey()
						a := &command.Acquire{Name: key, Key: key, Ttl: int64(time.Minute)}
						if out, err := n.Acquire(ctx, a, node.Policy{}); err != nil || out.Code != locktable.Granted {
							t.Errorf("through %s (%s leads): code %d, error %v", through, name, out.Code, err)
							return
						}
						// otherwise virtual time would not advance
						time.Sleep(time.Duration(i+1) * 300 * time.Microsecond)
					}
				})
			}
		}
		for i, n := range slices.Repeat(slices.Collect(maps.Values(c.Nodes)), 5) {
			addAccessToken(t, n, fmt.Sprintf("n%d", i))
		}
	})
}

// After a partition, commands that a node authorized with outdated access tokens are rejected, and
// later ones succeed.
func TestLeaderRejectsOutdatedAuthorization(t *testing.T) {
	for name, confirmerIn := range map[string]func(trio) *Node{
		"change through the leader": func(c trio) *Node { return c.leader },
		"change through a follower": func(c trio) *Node { return c.third },
	} {
		t.Run(name, func(t *testing.T) {
			withTrio(t, func(t *testing.T, c trio) {
				f := c.follower
				addAccessToken(t, f, "bob")
				MustAcquire(t, f, AcquireCmd("before", "a", 0), locktable.Granted)
				c.Isolate(f.Addr(), true)
				start := time.Now()
				addAccessToken(t, confirmerIn(c), "ann")
				if took := time.Since(start); took > replication.AccessTimeout {
					t.Errorf("the change took %v", took)
				}
				if len(f.AccessTokens().All) != 1 {
					t.Fatal("the isolated node has learned of the new access token")
				}

				got := StartWaiter(t.Context(), f, "b")
				c.Isolate(f.Addr(), false)
				start = time.Now()
				if a := Receive(t, got); !errors.Is(a.Err, node.ErrUnavailable) {
					t.Errorf("got code %d, error %v", a.Out.Code, a.Err)
				}
				if took := time.Since(start); took > time.Second {
					t.Errorf("the node has resent the rejected command for %v", took)
				}
				if len(f.AccessTokens().All) != 2 {
					t.Error("the node does not have the new access token yet")
				}
				MustAcquire(t, f, AcquireCmd("db", "c", 0), locktable.Granted)
			})
		})
	}
}

// The follower that confirms a change has a command in its queue that was authorized before it.
func TestConfirmationWaitsForQueuedCommands(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		addAccessToken(t, c.leader, "bob")
		c.changeOutcomes(func([]*command.WireOutcome) { time.Sleep(100 * time.Millisecond) })
		startProposal(t, c.follower, TryLockCmd("sent"))
		queued := startProposal(t, c.follower, TryLockCmd("queued"))

		MustPropose(t, c.leader, command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: "bob"}), locktable.Done)
		c.follower.SyncAccessTokens(t.Context())
		if got := Receive(t, queued); got.Out.Code != locktable.Granted {
			t.Errorf("got code %d, error %v", got.Out.Code, got.Err)
		}
	})
}

// A follower has stored a revocation without applying it, authorizes a command, and is then elected.
// No other node sees that command before it is in the log.
func TestNewLeaderRejectsItsOwnOutdatedAuthorization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalled [3]atomic.Bool
		resume := make(chan struct{})
		var sims []*node.Simulation
		for i := range stalled {
			sims = append(sims, &node.Simulation{BeforeApply: func() {
				if stalled[i].Load() {
					<-resume
				}
			}})
		}
		c := OpenCluster(t, sims...)
		_, leader := c.Leader()
		follower := c.Followers()[0]
		addAccessToken(t, leader, "bob")

		for i := range stalled {
			stalled[i].Store(c.Nodes[fmt.Sprint("n", i+1)] == follower)
		}
		revokeAccessToken(t, leader, "bob")
		if len(follower.AccessTokens().All) != 1 {
			t.Error("the follower has applied the revocation")
		}

		c.Isolate(leader.Addr(), true)
		beforeElection := StartAcquire(t.Context(), follower, AcquireCmd("db", "a", 0), node.Policy{})
		follower.Engine.StartElection(follower.Raft().CurrentTerm())
		time.Sleep(500 * time.Millisecond)
		if !follower.Engine.IsLeader() {
			t.Error("the follower was not elected")
		}
		afterElection := StartAcquire(t.Context(), follower, AcquireCmd("db", "b", 0), node.Policy{})
		close(resume)

		for _, results := range []<-chan Result{beforeElection, afterElection} {
			if got := Receive(t, results); !errors.Is(got.Err, node.ErrUnavailable) {
				t.Errorf("got code %d and error %v, want ErrUnavailable", got.Out.Code, got.Err)
			}
		}
		MustAcquire(t, follower, AcquireCmd("db", "c", 0), locktable.Granted)
	})
}

// A patient command waits for a leader before it is queued, and its node catches up meanwhile.
func TestWaitForALeaderDoesNotRefreshAuthorization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		followers := c.Followers()
		follower, successor := followers[0], followers[1]
		addAccessToken(t, leader, "bob")

		c.Isolate(follower.Addr(), true)
		revokeAccessToken(t, leader, "bob")
		time.Sleep(10 * time.Second)

		results := StartAcquire(node.WithPatience(t.Context()), follower, AcquireCmd("db", "a", 0), node.Policy{})
		AssertPending(t, results)
		c.Isolate(follower.Addr(), false)
		// A new leader sends the missing entries at once, whereas the old one is backing off.
		successor.Engine.StartElection(successor.Raft().CurrentTerm())

		if got := Receive(t, results); !errors.Is(got.Err, node.ErrUnavailable) {
			t.Errorf("got code %d and error %v, want ErrUnavailable", got.Out.Code, got.Err)
		}
		MustAcquire(t, leader, AcquireCmd("db", "b", 0), locktable.Granted)
	})
}

// revokeAccessToken removes an access token through n, and returns when the change is confirmed.
func revokeAccessToken(t *testing.T, n *Node, name string) {
	t.Helper()
	MustPropose(t, n, command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: name}), locktable.Done)
	n.SyncAccessTokens(t.Context())
}
