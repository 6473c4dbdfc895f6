package node_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestRequestsFailAtOnceAfterFiveSecondsWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		n := c.Followers()[0]
		requests := map[string]func() error{
			"write": func() error { _, err := n.Propose(t.Context(), TryLockCmd("a")); return err },
			"read":  func() error { return n.Read(t.Context(), func(*locktable.Table, locktable.Time) {}) },
		}
		for name, request := range requests { // the second round shows that a leader resets the time
			c.Isolate(n.Addr(), true)
			time.Sleep(1500 * time.Millisecond)
			start := time.Now()
			if err := request(); !errors.Is(err, node.ErrUnavailable) || time.Since(start) < 3*time.Second {
				t.Errorf("an early %s: got %v after %v, want it to wait for an election", name, err, time.Since(start))
			}
			time.Sleep(2 * time.Second)
			start = time.Now()
			if err := request(); !errors.Is(err, node.ErrUnavailable) || time.Since(start) > 100*time.Millisecond {
				t.Errorf("a late %s: got %v after %v, want ErrUnavailable at once", name, err, time.Since(start))
			}
			served := false
			n.ReadStale(func(*locktable.Table, uint64, time.Duration) { served = true })
			if !served {
				t.Error("a stale read was not served")
			}
			c.Isolate(n.Addr(), false)
			time.Sleep(15 * time.Second)
			if err := request(); err != nil {
				t.Errorf("a %s after the partition: %v", name, err)
			}
		}
	})
}
