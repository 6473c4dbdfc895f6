package clienttest

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// A lease holds as many permit numbers as it takes, and no other lease has them.
func TestPermitNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		heavy := must[*client.Lease](t)(c.Lock(ctx, "pool", client.Slots(4), client.Take(2)))
		light := must[*client.Lease](t)(c.Lock(ctx, "pool", client.Slots(4)))
		if !slices.Equal(heavy.Permits(), []int{1, 2}) || !slices.Equal(light.Permits(), []int{3}) {
			t.Errorf("got permits %v and %v, want [1 2] and [3]", heavy.Permits(), light.Permits())
		}
		_, err := c.TryLock(ctx, "pool", client.Slots(4), client.Take(2))
		wantErr(t, err, client.ErrHeld)
		unlock(t, heavy)
		set := must[*client.Lease](t)(c.LockAll(ctx, []string{"plain", "pool"}, client.TakeFor(2, 4, "pool")))
		if !slices.Equal(set.PermitsOf("pool"), []int{1, 2}) || set.PermitsOf("plain") != nil {
			t.Errorf("got permits %v in the multi-lock, want [1 2]", set.PermitsOf("pool"))
		}
		_, err = c.Lock(ctx, "pool", client.Slots(4), client.Take(5))
		wantErr(t, err, client.ErrRefused)
		_, err = c.TryLock(ctx, "pool", client.Slots(3))
		if p := (*client.Problem)(nil); !errors.As(err, &p) || p.Code != "mode_mismatch" {
			t.Errorf("different slots: got %v, want mode_mismatch", err)
		}
	})
}

// The permits of a rate limit return with time, and unused ones are refunded at the release.
func TestRateLimitUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		rate := []client.LockOption{client.Slots(10), client.Per(time.Hour), client.Take(8)}
		first := must[*client.Lease](t)(c.Lock(ctx, "tokens", rate...))
		first.Used(2)
		unlock(t, first)
		second := must[*client.Lease](t)(c.Lock(ctx, "tokens", rate...))
		unlock(t, second)
		_, err := c.TryLock(ctx, "tokens", rate...)
		if p := (*client.Problem)(nil); !errors.As(err, &p) || p.Code != "held" || p.ExpectedWait < 50*time.Minute {
			t.Errorf("got %v, %+v; want held for about an hour", err, p)
		}
		for of, n := range map[string]int{"much": 1 << 40, "misspelt": 1} {
			l := must[*client.Lease](t)(c.Lock(ctx, "much", client.Slots(10), client.Per(time.Hour)))
			l.Used(n, of)
			wantErr(t, l.Unlock(ctx), client.ErrRefused)
			if must[bool](t)(c.Verify(ctx, "much", l.Token())) {
				t.Errorf("Used(%d, %q): the lock was not released", n, of)
			}
		}
		_, err = c.TryLock(ctx, "tokens", client.Per(time.Hour))
		wantErr(t, err, client.ErrRefused)
	})
}
