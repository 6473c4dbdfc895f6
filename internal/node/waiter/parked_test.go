package waiter_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A parked request is woken for every reason, even one that occurred before Wake was called.
func TestParkedRequestIsWokenOnce(t *testing.T) {
	for what, c := range map[string]struct {
		happens func(t *testing.T, n *Node, hangUp func())
		want    locktable.Code
		err     error
	}{
		"grant":   {func(t *testing.T, n *Node, _ func()) { MustRelease(t, n, "db", "h") }, locktable.Granted, nil},
		"poll":    {func(*testing.T, *Node, func()) { time.Sleep(pollTimeout) }, locktable.Waiting, nil},
		"hang-up": {func(_ *testing.T, _ *Node, hangUp func()) { hangUp() }, 0, context.Canceled},
		"stop":    {func(_ *testing.T, n *Node, _ func()) { n.StopWaiting() }, 0, node.ErrStopping},
	} {
		for _, early := range []bool{true, false} {
			t.Run(what, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := OpenConfig(t, node.Config{ParkAfter: -1})
					holdLong(t, n)
					ctx, hangUp := context.WithCancel(t.Context())
					defer hangUp()
					s := longPoll(pollTimeout)
					s.Client = clientWith{ctx}
					_, later, err := n.AcquireOrPark(t.Context(), AcquireCmd("db", "k", -1), s)
					if later == nil || err != nil {
						t.Fatalf("the request was not parked: %v", err)
					}
					var woken atomic.Int64
					if early {
						c.happens(t, n, hangUp)
					}
					later.Wake(func() { woken.Add(1) })
					if synctest.Wait(); !early {
						if woken.Load() != 0 {
							t.Error("the request was woken too early")
						}
						c.happens(t, n, hangUp)
						synctest.Wait()
					}
					if woken.Load() != 1 {
						t.Errorf("the request was woken %d times", woken.Load())
					}
					var out locktable.Outcome
					if err := later.End(&out); !errors.Is(err, c.err) || out.Code != c.want {
						t.Errorf("got code %d, %v", out.Code, err)
					}
					if n.Waiters.Count() != 0 {
						t.Error("the request is still registered")
					}
				})
			})
		}
	}
}

// clientWith is a client that is connected until its context ends.
type clientWith struct{ ctx context.Context }

func (c clientWith) Wait() context.Context { return c.ctx }
func (c clientWith) MayReceiveGrant() bool { return c.ctx.Err() == nil }
