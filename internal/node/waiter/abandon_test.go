package waiter_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/waiter"
)

// grants records the TTL of each grant.
type grants struct {
	mu  sync.Mutex
	ttl []time.Duration
}

func (g *grants) Applied(_ []*command.Command, _ []locktable.Outcome, events []locktable.Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range events {
		if events[i].Kind == locktable.EventGranted {
			g.ttl = append(g.ttl, events[i].TTL)
		}
	}
}

func (*grants) Committed(int, time.Duration) {}

func (g *grants) last() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ttl[len(g.ttl)-1]
}

// A waiter's grant has a short TTL until its node confirms it, in case that node has failed.
func TestGrantHasShortTTLUntilConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := &grants{}
		n, err := TryOpen(t.Context(), node.Config{Observer: seen})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = n.Close() }()
		take := func(key string, wait time.Duration, first time.Duration) {
			a := AcquireCmd("db", key, wait)
			a.Ttl = int64(time.Hour)
			out := MustAcquire(t, n, a, locktable.Granted)
			if out.TTL != time.Hour || out.Deadline.Sub(out.Now) != time.Hour {
				t.Errorf("%s: the response has TTL %v, until %v from now", key, out.TTL, out.Deadline.Sub(out.Now))
			}
			if got := seen.last(); got != first || time.Duration(a.GetTtl()) != first {
				t.Errorf("%s: the grant lasts %v at first, and the log has a command for %v; want %v", key, got, time.Duration(a.GetTtl()), first)
			}
			n.FSM.View(func(table *locktable.Table) {
				if l, _ := table.Lock("db", 1); len(l.Holders) != 1 || l.Holders[0].TTL != time.Hour {
					t.Errorf("%s: final holders are %+v", key, l.Holders)
				}
			})
		}
		take("free", 0, time.Hour)
		waited := make(chan struct{})
		go func() {
			defer close(waited)
			take("waits", time.Minute, waiter.UnconfirmedTTL)
		}()
		synctest.Wait()
		if _, err := n.Propose(t.Context(), command.FromRelease(&command.Release{Name: "db", Key: Key("free")})); err != nil {
			t.Error(err)
		}
		<-waited
	})
}

// Before transferring leadership, a stopping leader abandons the queue positions of clients that do
// not know their lock keys.
func TestStoppingLeaderAbandonsQueuePositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrioWith(t, (&Disks{LogLatency: 5 * time.Millisecond}).Simulation())
		name, leader := c.Leader()
		f := c.Followers()[0]
		MustAcquire(t, f, AcquireCmd("db", "holder", 0), locktable.Granted)
		gone := make(chan error)
		const clients = 10
		for i := range clients {
			go func() {
				_, err := leader.Acquire(t.Context(), AcquireCmd("db", fmt.Sprint("client", i), time.Minute), node.Policy{NewKey: true})
				gone <- err
			}()
		}
		time.Sleep(time.Second)
		if got := QueueLen(t, f, "db"); got != clients {
			t.Errorf("got %d waiters", got)
		}
		leader.StopWaiting()
		for range clients {
			if err := <-gone; !errors.Is(err, node.ErrStopping) {
				t.Error(err)
			}
		}
		if err := leader.Close(); err != nil {
			t.Error(err)
		}
		delete(c.Nodes, name)
		if got := QueueLen(t, f, "db"); got != 0 {
			t.Errorf("%d disconnected clients are still queued", got)
		}
	})
}

// Clients that may still return do not cause the table to be locked.
func TestReaperDoesNotLockTableNeedlessly(t *testing.T) {
	n := Open(t, "")
	n.Abandon(AcquireCmd("db", "a", time.Minute), longPoll(pollTimeout))
	n.FSM.View(func(*locktable.Table) {
		done := make(chan struct{})
		go func() {
			n.Waiters.ReapDisconnected()
			close(done)
		}()
		Receive(t, done)
	})
}

// A client that leaves while its node has no leader loses its queue position as soon as there is
// one, without waiting for the grace period (S9).
func TestAbandonIsRetriedAcrossElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		MustAcquire(t, old, AcquireCmd("db", "a", 0), locktable.Granted)
		ctx, cancel := context.WithCancel(t.Context())
		queued := StartWaiter(ctx, old, "b")
		synctest.Wait()
		if got := QueueLen(t, old, "db"); got != 1 {
			t.Fatalf("got %d waiters", got)
		}
		c.Isolate(c.Addrs[name], true)
		time.Sleep(100 * time.Millisecond) // it still considers itself the leader
		cancel()
		if a := Receive(t, queued); !errors.Is(a.Err, context.Canceled) {
			t.Fatal(a.Err)
		}
		time.Sleep(5 * time.Second) // longer than a command waits for a leader
		c.Isolate(c.Addrs[name], false)
		time.Sleep(5 * time.Second)
		if got := QueueLen(t, c.Followers()[0], "db"); got != 0 {
			t.Errorf("got %d waiters 10 s after the only one left", got)
		}
	})
}
