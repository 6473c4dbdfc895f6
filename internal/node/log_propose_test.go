package node

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// entryCounter counts the log entries that contain client commands.
type entryCounter struct {
	nobody
	entries atomic.Int64
}

func (c *entryCounter) Committed(commands int, _ time.Duration) {
	if commands > 0 {
		c.entries.Add(1)
	}
}

// checkPipeline proposes acquire/release cycles on one lock, which succeed only if they are applied
// in order. A skipped and a malformed command in between must not affect their neighbours.
func checkPipeline(t *testing.T, n *Node) {
	t.Helper()
	skipped := errors.New("permission denied")
	var batch []Proposal
	for range 16 {
		key := NewKey()
		batch = append(batch,
			Proposal{Command: command.FromAcquire(acquireCmd("db", key, 0))},
			Proposal{Err: skipped},
			Proposal{Command: command.FromAcquire(acquireCmd("\xff", key, 0))},
			Proposal{Command: command.FromRelease(&command.Release{Name: "db", Key: key})})
	}
	n.ProposeAll(t.Context(), batch)
	want := []Proposal{
		{Outcome: locktable.Outcome{Code: locktable.Granted}},
		{Err: skipped},
		{Err: ErrMalformed},
		{Outcome: locktable.Outcome{Code: locktable.Released}},
	}
	for i, got := range batch {
		if want := want[i%4]; got.Outcome.Code != want.Outcome.Code || !errors.Is(got.Err, want.Err) {
			t.Errorf("command %d: got code %d, error %v; want %d, %v", i, got.Outcome.Code, got.Err, want.Outcome.Code, want.Err)
		}
	}
	if batch[0].Command.GetAcquire().GetRequestId() == 0 {
		t.Error("acquire has no request ID, so it could not be abandoned")
	}
}

func TestProposeAllSharesOneEntry(t *testing.T) {
	for name, dir := range map[string]string{"in memory": "", "durable": t.TempDir()} {
		counter := &entryCounter{}
		n, err := Open(t.Context(), Config{Dir: dir, Observer: counter})
		if err != nil {
			t.Fatal(err)
		}
		before := counter.entries.Load()
		checkPipeline(t, n)
		if got := counter.entries.Load() - before; got != 1 {
			t.Errorf("%s: got %d log entries, want 1", name, got)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestProposeAllThroughEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrio(t)
		time.Sleep(5 * time.Second) // virtual, until the cluster version has been raised
		_, leader := c.leader()
		for name, n := range c.nodes {
			before := leader.fsm.applied.Load()
			checkPipeline(t, n)
			if got := leader.fsm.applied.Load() - before; got != 1 {
				t.Errorf("through %s: got %d log entries, want 1", name, got)
			}
		}
	})
}

// When the leader's response is lost, the acquire is resent and the release is not.
func TestProposeAllNeverResendsARelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrio(t)
		f := c.followers()[0]
		mustAcquire(t, f, acquireCmd("old", "a", 0), locktable.Granted)
		var lost atomic.Bool
		c.mu.Lock()
		c.forwarded = func() bool { return !lost.Swap(true) }
		c.mu.Unlock()
		batch := []Proposal{
			{Command: command.FromRelease(&command.Release{Name: "old", Key: keyOf("a")})},
			{Command: command.FromAcquire(acquireCmd("new", "b", 0))},
		}
		f.ProposeAll(t.Context(), batch)
		if !errors.Is(batch[0].Err, ErrUnknown) {
			t.Errorf("release: got code %d, error %v; want an unknown outcome", batch[0].Outcome.Code, batch[0].Err)
		}
		if batch[1].Err != nil || batch[1].Outcome.Code != locktable.Granted {
			t.Errorf("acquire: got code %d, error %v; want a grant", batch[1].Outcome.Code, batch[1].Err)
		}
	})
}

func TestProposeAllAbandonsAcquiresWithUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, shut, open := openGated(t)
		shut()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		batch := []Proposal{{Command: acquireCmd2("a")}, {Command: acquireCmd2("b")}}
		n.ProposeAll(ctx, batch)
		open()
		for _, b := range batch {
			if !errors.Is(b.Err, ErrUnknown) || !errors.Is(b.Err, context.DeadlineExceeded) {
				t.Errorf("got error %v, want an unknown outcome caused by the deadline", b.Err)
			}
			name := b.Command.GetAcquire().GetName()
			if o := mustAcquire(t, n, acquireCmd(name, "next"+name, 0), locktable.Granted); o.Token <= 2 {
				t.Errorf("got fencing token %d, want one after those of the abandoned grants", o.Token)
			}
		}
	})
}
