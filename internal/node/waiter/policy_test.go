package waiter_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A long poll reports what blocks the waiter when the poll ends, not when it started.
func TestLongPollAtFollowerReportsCurrentBlocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenTrio(t)
		m.AwaitLevel(command.Version)
		n := m.Followers()[0]
		MustAcquire(t, n, AcquireCmd("a/x", "x", 0), locktable.Granted)
		MustAcquire(t, n, AcquireCmd("a/y", "y", 0), locktable.Granted)
		tree := AcquireCmd("a/", "tree", time.Minute)
		tree.Tree, tree.HeadStart = true, int64(time.Hour)
		result := StartAcquire(t.Context(), n, tree, node.Policy{Poll: pollTimeout})
		time.Sleep(time.Second)
		MustRelease(t, n, "a/x", "x")
		r := Receive(t, result)
		if by := r.Out.BlockedBy; r.Out.Code != locktable.Waiting || r.Out.HeadStart != time.Hour || by == nil || by.Name != "a/y" {
			t.Errorf("got %+v, blocker %+v, error %v; want Waiting with a head start, blocked by a/y", r.Out, by, r.Err)
		}
	})
}

func TestWaiterAtFollowerLearnsThatItIsOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenTrio(t)
		m.AwaitLevel(command.Version)
		n := m.Followers()[0]
		claim := func(key string, revision uint64) <-chan Result {
			a := ClaimCmd("deploy", key, time.Minute)
			a.Revision = revision
			defer time.Sleep(time.Second)
			return StartAcquire(t.Context(), n, a, node.Policy{})
		}
		Receive(t, claim("one", 1))
		stale, newest := claim("two", 2), claim("three", 3)
		MustFinish(t, n, "deploy", "one", "")
		for want, result := range map[locktable.Code]<-chan Result{locktable.Outdated: stale, locktable.Granted: newest} {
			if r := Receive(t, result); r.Out.Code != want || r.Out.Task.Revision != 3 {
				t.Errorf("got %+v, error %v; want code %d with revision 3", r.Out, r.Err, want)
			}
		}
	})
}
