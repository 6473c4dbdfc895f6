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

// A leader that was paused may hold old heartbeat responses, so it must ask a quorum for their
// terms.
func TestLeadershipConfirmationChecksTerms(t *testing.T) {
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
			t.Errorf("no voter responds: %v", err)
		}
		c.Isolate(c.Addrs[name], false)
	})
}

// However long the confirmation takes, the index and the time of a read belong together (S13).
// Otherwise a reader could see a renewed lease as expired.
func TestReadIndexAndTimeAreConsistent(t *testing.T) {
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
		time.Sleep(20 * time.Second) // the confirmation is blocked meanwhile
		renew := command.FromRenew(&command.Renew{Name: "db", Key: Key("a"), Ttl: int64(30 * time.Second)})
		if r, err := leader.Propose(t.Context(), renew); err != nil || r.Code != locktable.Renewed {
			t.Fatalf("got code %d, %v", r.Code, err)
		}
		renewed := leader.FSM.AppliedIndex()
		time.Sleep(20 * time.Second)
		leader.Replicator.ConfirmationLock().Unlock()
		r := <-got
		if r.err != nil {
			t.Fatal(r.err)
		}
		if r.at.GetIndex() < renewed && locktable.Time(r.at.GetNow()) >= o.Deadline {
			t.Errorf("read index %d precedes the renewal at %d, but the read time %v is past the old deadline %v",
				r.at.GetIndex(), renewed, locktable.Time(r.at.GetNow()), o.Deadline)
		}
	})
}

// A partitioned leader grants, renews, releases and reads nothing, and fails in time.
func TestPartitionedLeaderServesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		MustAcquire(t, old, AcquireCmd("db", "a", 0), locktable.Granted)
		c.Isolate(c.Addrs[name], true)
		synctest.Wait() // a heartbeat in flight may still get its response
		start := time.Now()
		// It still considers itself the leader, so only the confirmation protects the read.
		if _, err := old.Replicator.LeaderReadIndex(); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("read index: %v", err)
		}
		for _, cmd := range []*command.Command{
			command.FromAcquire(AcquireCmd("free", "x", 0)),
			command.FromRenew(&command.Renew{Name: "db", Key: Key("a")}),
			command.FromRelease(&command.Release{Name: "db", Key: Key("a")}),
		} {
			if o, err := old.Propose(t.Context(), cmd); !errors.Is(err, node.ErrUnavailable) && !errors.Is(err, node.ErrUnknown) {
				t.Errorf("got code %d, error %v", o.Code, err)
			}
		}
		if err := old.Read(t.Context(), func(*locktable.Table, locktable.Time) {}); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("read: %v", err)
		}
		if took := time.Since(start); took > 4*10*time.Second {
			t.Errorf("four requests took %v", took)
		}
		c.Isolate(c.Addrs[name], false)
	})
}
