package clienttest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// A pool waiter gets the lock that becomes free, can renew and release it, and leaves the other
// queues.
func TestPoolWaiterRenewsGrantedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		phones := []string{"phone/a", "phone/b"}
		a, b := must[*client.Lease](t)(c.LockAny(ctx, phones)), must[*client.Lease](t)(c.LockAny(ctx, phones))
		next, placed := make(chan *client.Lease, 1), make(chan struct{})
		notify := sync.OnceFunc(func() { close(placed) })
		go func() {
			l, err := c.LockAny(ctx, phones, client.TTL(time.Minute), client.OnPlace(func(client.Place) { notify() }))
			if err != nil {
				t.Error(err)
			}
			next <- l
		}()
		<-placed
		unlock(t, b)
		l := <-next
		if l == nil {
			return
		}
		if !slices.Equal(l.Names(), []string{"phone/b"}) || l.Token() <= b.Token() {
			t.Errorf("got %v, want phone/b with a newer token", l)
		}
		unlock(t, a)
		unlock(t, must[*client.Lease](t)(c.TryLock(ctx, "phone/a")))
		outliveTTL(t, l)
		unlock(t, l)
		unlock(t, must[*client.Lease](t)(c.TryLockAll(ctx, phones)))
	})
}

// A cancelled pool waiter leaves all queues.
func TestCancelledPoolWaiterLeavesAllQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		phones := []string{"phone/a", "phone/b"}
		both := must[*client.Lease](t)(c.LockAll(ctx, phones))
		short, giveUp := context.WithCancel(ctx)
		_, err := c.LockAny(short, phones, client.OnPlace(func(client.Place) { giveUp() }))
		wantErr(t, err, context.Canceled)
		for _, name := range phones {
			waitFor(t, func() bool { return must[*client.LockInfo](t)(c.Get(ctx, name)).QueueLength == 0 })
		}
		unlock(t, both)
	})
}

func TestSessionLockAny(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		s := must[*client.Session](t)(c.Open(ctx))
		l := must[*client.Lease](t)(s.LockAny(ctx, []string{"phone/a", "phone/b", "phone/c"}, client.Count(2)))
		if !slices.Equal(l.Names(), []string{"phone/a", "phone/b"}) {
			t.Errorf("the session got %q", l.Names())
		}
		if err := s.End(ctx); err != nil {
			t.Error(err)
		}
		unlock(t, must[*client.Lease](t)(c.TryLock(ctx, "phone/b")))
	})
}

func TestInvalidPoolOptionsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		two := []string{"a", "b"}
		_, shared := c.LockAny(ctx, two, client.Shared())
		_, tooMany := c.LockAny(ctx, two, client.Count(3))
		_, noPool := c.LockAll(ctx, two, client.Count(1))
		for _, err := range []error{shared, tooMany, noPool} {
			if !errors.Is(err, client.ErrRefused) {
				t.Errorf("got %v, want ErrRefused", err)
			}
		}
	})
}
