package replication_test

import (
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

// calendarOf reads the calendar through n.
func calendarOf(t *testing.T, n *Node) (wall time.Time, known bool) {
	t.Helper()
	if err := n.Read(t.Context(), func(tb *locktable.Table, now locktable.Time) {
		var at int64
		at, known = tb.Calendar(now)
		wall = time.Unix(0, at)
	}); err != nil {
		t.Fatal(err)
	}
	return wall, known
}

// A leader brings its wall clock into the log with what is written anyway, and never lets the calendar go back; an operator can.
func TestCalendarFollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64 // how wrong the wall clocks are
		c := OpenTrioWith(t, &node.Simulation{Wall: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
		c.AwaitLevel(command.Version)
		_, leader := c.Leader()
		f := c.Followers()[0]
		must := func(what string, ahead time.Duration) {
			t.Helper()
			wall, known := calendarOf(t, f)
			if off := time.Until(wall) - ahead; !known || off > 0 || off < -replication.MaxWallClockLag {
				t.Errorf("%s: the calendar is %v ahead, known %v; want %v", what, time.Until(wall), known, ahead)
			}
		}
		MustAcquire(t, f, AcquireCmd("db", "a", 0), locktable.Granted)
		must("after the first entry", 0)
		applied := leader.Status().AppliedIndex
		MustRelease(t, f, "db", "a")
		time.Sleep(3 * time.Minute) // virtual
		if got := leader.Status().AppliedIndex; got > applied+2 {
			t.Errorf("%d entries of a cluster that nobody asks for anything", got-applied)
		}
		must("after some minutes", 0)

		ahead.Store(int64(time.Minute))
		MustAcquire(t, f, AcquireCmd("db", "b", 0), locktable.Granted)
		must("with a clock that is ahead", time.Minute)
		ahead.Store(0)
		time.Sleep(2 * time.Second) // virtual
		MustRelease(t, f, "db", "b")
		must("with a clock that is right again", time.Minute)
		if o, err := f.SetCalendar(t.Context(), false); err != nil || o.Code != locktable.Done {
			t.Fatalf("code %d, error %v", o.Code, err)
		}
		must("set without force", time.Minute)
		if o, err := f.SetCalendar(t.Context(), true); err != nil || o.Code != locktable.Done {
			t.Fatalf("code %d, error %v", o.Code, err)
		}
		must("set by an operator", 0)
	})
}

// A claim of a slot sees a calendar that is up to date, however long nobody has asked for anything, and the slot is that of the
// cluster's calendar, whatever the clock of the next leader says.
func TestClaimOfASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64
		c := OpenTrioWith(t, &node.Simulation{Wall: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
		c.AwaitLevel(command.Version)
		f := c.Followers()[0]
		slot := func(key string, start time.Time) *command.ClaimTask {
			a := ClaimCmd("nightly", key, 0)
			a.SlotStart, a.SlotEnd = start.UnixNano(), start.Add(time.Minute).UnixNano()
			return a
		}
		first := time.Now().Truncate(time.Minute)
		MustAcquire(t, f, slot("a", first), locktable.Granted)
		MustFinish(t, f, "nightly", "a", "")
		MustAcquire(t, f, slot("b", first), locktable.NotClaimable)
		time.Sleep(time.Until(first.Add(time.Minute + time.Second))) // virtual
		ahead.Store(-int64(time.Minute))                             // the leader's clock falls behind, and nothing changes
		MustAcquire(t, f, slot("c", first), locktable.SlotPassed)
		MustAcquire(t, f, slot("d", first.Add(time.Minute)), locktable.Granted)
		MustFinish(t, f, "nightly", "d", "")
		ahead.Store(int64(time.Minute)) // it runs ahead: the calendar follows at once, since the claim needs it
		MustAcquire(t, f, slot("e", first.Add(2*time.Minute)), locktable.Granted)
	})
}
