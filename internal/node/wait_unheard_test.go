package node

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// grants notes how long each new grant lasts.
type grants struct {
	nobody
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

func (g *grants) last() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ttl[len(g.ttl)-1]
}

// TestUnheardGrant: the grant to a client whose node dies while it waits does not last as long as the client wanted.
func TestUnheardGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := &grants{}
		n, err := Open(t.Context(), Config{Observer: seen})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = n.Close() }()
		take := func(key string, wait time.Duration, first time.Duration) {
			a := acquireCmd("db", key, wait)
			a.Ttl = int64(time.Hour)
			out := mustAcquire(t, n, a, locktable.Granted)
			if out.TTL != time.Hour || out.Deadline.Sub(out.Now) != time.Hour {
				t.Errorf("%s: the client is told that its grant lasts %v, until %v from now", key, out.TTL, out.Deadline.Sub(out.Now))
			}
			if got := seen.last(); got != first || time.Duration(a.GetTtl()) != first {
				t.Errorf("%s: the grant lasts %v at first, and the log has a command for %v; want %v", key, got, time.Duration(a.GetTtl()), first)
			}
			n.fsm.view(func(table *locktable.Table) {
				if l, _ := table.Lock("db", 1); len(l.Holders) != 1 || l.Holders[0].TTL != time.Hour {
					t.Errorf("%s: in the end it lasts as %+v", key, l.Holders)
				}
			})
		}
		take("free", 0, time.Hour)
		waited := make(chan struct{})
		go func() {
			defer close(waited)
			take("waits", time.Minute, unheardTTL)
		}()
		synctest.Wait()
		if _, err := n.Propose(t.Context(), command.FromRelease(&command.Release{Name: "db", Key: keyOf("free")})); err != nil {
			t.Error(err)
		}
		<-waited
	})
}

// slowMemory is a disk that takes its time for the log.
type slowMemory struct{ *memory }

func (m slowMemory) Log() raft.LogStore { return slowLog{m.log} }

type slowLog struct{ *gatedLog }

func (l slowLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l slowLog) StoreLogs(es []*raft.Log) error {
	time.Sleep(5 * time.Millisecond) // virtual
	return l.gatedLog.StoreLogs(es)
}

// A leader that stops gives back the places of all clients that it has sent away and that do not know their keys, before it hands over.
func TestStoppingLeaderGivesBackAllPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrioOf(t, &Simulation{Open: func(o storage.Options) (*storage.Store, error) {
			return storage.OpenOn(o, slowMemory{&memory{log: newGatedLog(), StableStore: raft.NewInmemStore(), SnapshotStore: raft.NewInmemSnapshotStore()}})
		}})
		name, leader := c.leader()
		f := c.followers()[0]
		mustAcquire(t, f, acquireCmd("db", "holder", 0), locktable.Granted)
		gone := make(chan error)
		const clients = 10
		for i := range clients {
			go func() {
				_, err := leader.Acquire(t.Context(), acquireCmd("db", fmt.Sprint("client", i), time.Minute), Policy{NewKey: true})
				gone <- err
			}()
		}
		time.Sleep(time.Second) // virtual
		if got := waiting(t, f, "db"); got != clients {
			t.Errorf("%d wait", got)
		}
		leader.StopWaiting()
		for range clients {
			if err := <-gone; !errors.Is(err, ErrStopping) {
				t.Error(err)
			}
		}
		if err := leader.Close(); err != nil {
			t.Error(err)
		}
		delete(c.nodes, name)
		if got := waiting(t, f, "db"); got != 0 {
			t.Errorf("%d clients that have gone still wait", got)
		}
	})
}

// A node that stops in the moment in which its proposer has taken the last command must wait for that, too.
func TestNotIdleWhileACommandIsOwed(t *testing.T) {
	q := newQueue()
	if err := q.owe(command.FromAbandon(&command.Abandon{}), time.Hour); err != nil {
		t.Fatal(err)
	}
	for _, outcome := range []error{ErrUnavailable, nil} {
		batch := q.take(nil)
		if len(batch) != 1 || q.isIdle() {
			t.Fatalf("%d commands were taken; idle: %v", len(batch), q.isIdle())
		}
		batch[0].finish(outcome)
	}
	q.close()
	if err := q.owe(command.FromAbandon(&command.Abandon{}), time.Hour); err == nil || !q.isIdle() {
		t.Errorf("after one command that was done and one that was refused (%v), idle: %v", err, q.isIdle())
	}
}

// Clients that may yet come back cost nobody anything: the table is not locked for them.
func TestDeparturesThatAreNotDue(t *testing.T) {
	n := open(t, "")
	n.abandonLater(acquireCmd("db", "a", time.Minute), false)
	looked := make(chan struct{})
	n.fsm.mu.Lock()
	defer n.fsm.mu.Unlock()
	go func() {
		n.abandonUncollected()
		close(looked)
	}()
	receive(t, looked)
}
