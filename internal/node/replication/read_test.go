package replication_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// T11, T15: a leader that was stopped for a while, and has answers from before in its hands, must ask anew: whether a majority knows no
// newer term.
func TestConfirmAsksForTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		term := leader.Raft().CurrentTerm()
		if err := leader.Replicator.PollTerms(term); err != nil {
			t.Error(err)
		}
		if err := leader.Replicator.PollTerms(term - 1); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("the others know a newer term: %v", err)
		}
		if err := leader.Replicator.ConfirmLeadership(term - 1); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("of an earlier term: %v", err)
		}
		c.Isolate(c.Addrs[name], true)
		if err := leader.Replicator.PollTerms(term); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("nobody answers: %v", err)
		}
		c.Isolate(c.Addrs[name], false)
	})
}

// S13: the index and the time of a read are of one moment, however long it takes to confirm. A reader that has applied no more than that would
// take a lease for expired that was renewed meanwhile.
func TestReadIsOfOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		o := MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		type reading struct {
			at  *command.ReadIndexAt
			err error
		}
		got := make(chan reading, 1)
		leader.Replicator.ConfirmationLock().Lock()
		go func() {
			at, err := leader.Replicator.LeaderReadIndex()
			got <- reading{at, err}
		}()
		time.Sleep(20 * time.Second) // virtual; others read meanwhile, and the lease goes on
		renew := command.FromRenew(&command.Renew{Name: "db", Key: Key("a"), Ttl: int64(30 * time.Second)})
		if r, err := leader.Propose(t.Context(), renew); err != nil || r.Code != locktable.Renewed {
			t.Fatalf("code %d, %v", r.Code, err)
		}
		renewed := leader.FSM.AppliedIndex()
		time.Sleep(20 * time.Second) // virtual
		leader.Replicator.ConfirmationLock().Unlock()
		r := <-got
		if r.err != nil {
			t.Fatal(r.err)
		}
		if r.at.GetIndex() < renewed && locktable.Time(r.at.GetNow()) >= o.Deadline {
			t.Errorf("a reader is to apply entry %d, before the renewal at %d, and to take the time for %v: the lease ended at %v before it",
				r.at.GetIndex(), renewed, locktable.Time(r.at.GetNow()), o.Deadline)
		}
	})
}

// P9, T1, T11: a leader that is cut off grants, renews and releases nothing, and answers no read, and says so in time.
func TestMinorityDecidesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		MustAcquire(t, old, AcquireCmd("db", "a", 0), locktable.Granted)
		c.Isolate(c.Addrs[name], true)
		synctest.Wait() // a heartbeat that was under way may still be answered
		start := time.Now()
		// At once, while it still believes that it leads: it must ask before it says anything.
		if _, err := old.Replicator.LeaderReadIndex(); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("read index: %v", err)
		}
		for _, cmd := range []*command.Command{
			command.FromAcquire(AcquireCmd("free", "x", 0)),
			command.FromRenew(&command.Renew{Name: "db", Key: Key("a")}),
			command.FromRelease(&command.Release{Name: "db", Key: Key("a")}),
		} {
			if o, err := old.Propose(t.Context(), cmd); !errors.Is(err, node.ErrUnavailable) && !errors.Is(err, node.ErrUnknown) {
				t.Errorf("code %d, error %v", o.Code, err)
			}
		}
		if err := old.Read(t.Context(), func(*locktable.Table, locktable.Time) {}); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("read: %v", err)
		}
		if took := time.Since(start); took > 4*10*time.Second {
			t.Errorf("four answers took %v", took)
		}
		c.Isolate(c.Addrs[name], false)
	})
}
