package clienttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// cable is a transport that can be disconnected.
type cable struct {
	next http.RoundTripper
	cut  atomic.Bool
}

func (c *cable) RoundTrip(req *http.Request) (*http.Response, error) {
	if c.cut.Load() {
		return nil, errors.New("cut")
	}
	return c.next.RoundTrip(req)
}

func TestInSessionLeaseEndsWithSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		s := must[*client.Session](t)(c.Open(ctx))
		l := must[*client.Lease](t)(c.Lock(ctx, "x", client.InSession(s)))
		_, err := c.TryLock(ctx, "y", client.InSession(s), client.TTL(time.Minute))
		wantErr(t, err, client.ErrRefused)
		if err := s.End(ctx); err != nil {
			t.Error(err)
		}
		wantErr(t, l.Err(), client.ErrReleased)
		wantErr(t, context.Cause(s.Context()), client.ErrReleased)
		wantErr(t, s.Err(), client.ErrReleased)
		_, err = c.TryLock(ctx, "x", client.InSession(s))
		wantErr(t, err, client.ErrReleased)
	})
}

// A restarted process resumes its session.
func TestSessionIsResumedByID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		ctx, id, key := within(t), client.NewKey(), client.NewKey()
		var token uint64
		for range 2 {
			c := dial(t, server)
			s := must[*client.Session](t)(c.Open(ctx, client.Key(id)))
			unlock(t, must[*client.Lease](t)(s.Lock(ctx, "other")))
			l := must[*client.Lease](t)(s.Lock(ctx, "x", client.Key(key)))
			if token != 0 && l.Token() != token {
				t.Errorf("got token %d and then %d, want the same", token, l.Token())
			}
			token = l.Token()
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// When a partitioned holder loses its lease, it notices, and the lock stays blocked for the lock
// delay.
func TestLockDelayBlocksAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		ctx, network := within(t), &cable{next: server.HTTPClient().Transport}
		c := dial(t, server, client.WithHTTPClient(&http.Client{Transport: network}))
		l := must[*client.Lease](t)(c.Lock(ctx, "x", client.TTL(3*time.Second), client.LockDelay(time.Hour)))
		network.cut.Store(true)
		<-l.Lost()
		wantErr(t, l.Err(), client.ErrLost)
		network.cut.Store(false)
		other := dial(t, server)
		waitFor(t, func() bool { return must[*client.LockInfo](t)(other.Get(ctx, "x")).BlockedFor > 0 })
		_, err := other.TryLock(ctx, "x")
		wantErr(t, err, client.ErrHeld)
		var p *client.Problem
		if !errors.As(err, &p) || p.BlockedFor < time.Minute {
			t.Errorf("got the unexpected problem %+v", p)
		}
		wantErr(t, l.Unlock(ctx), client.ErrLost)
	})
}

func TestAtMostOnceAfterLostClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		ctx, network := within(t), &cable{next: server.HTTPClient().Transport}
		c := dial(t, server, client.WithHTTPClient(&http.Client{Transport: network}))
		other := dial(t, server)
		pays := func(ctx context.Context, claim *client.Claim) (string, error) {
			network.cut.Store(true)
			<-ctx.Done()
			wantErr(t, context.Cause(ctx), client.ErrLost)
			wantErr(t, claim.Err(), client.ErrLost)
			waitFor(t, func() bool {
				return must[*client.TaskInfo](t)(other.Task(t.Context(), "payout")).Status == client.TaskUnknown
			})
			network.cut.Store(false)
			return "paid", nil
		}
		_, err := c.Once(ctx, "payout", pays, client.AtMostOnce(), client.TTL(3*time.Second))
		wantErr(t, err, client.ErrLost)
		_, err = other.Once(ctx, "payout", pays, client.AtMostOnce())
		wantErr(t, err, client.ErrUnsettled)
	})
}

// A failed at-most-once task has an unknown outcome, unless the function returns ErrNotDone.
func TestAtMostOnceAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		oops := errors.New("oops")
		for name, why := range map[string]error{"unsure": oops, "sure": fmt.Errorf("no money: %w", client.ErrNotDone), "panic": nil} {
			func() {
				defer func() { _ = recover() }()
				_, err := c.Once(ctx, name, func(context.Context, *client.Claim) (string, error) {
					if why == nil {
						panic(oops)
					}
					return "", why
				}, client.AtMostOnce())
				wantErr(t, err, why)
			}()
			want := client.TaskUnknown
			if errors.Is(why, client.ErrNotDone) {
				want = client.TaskOpen
			}
			if info := must[*client.TaskInfo](t)(c.Task(ctx, name)); info.Status != want {
				t.Errorf("%s: %+v", name, info)
			}
		}
	})
}

func TestTaskRetentionAndDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		n := 0
		works := func(context.Context, *client.Claim) (string, error) { n++; return "", nil }
		for range 2 { // no record is kept, so the task runs again
			_ = must[*client.Done](t)(c.Once(ctx, "forgotten", works, client.Keep(0)))
		}
		if n != 2 {
			t.Errorf("got %d runs, want 2", n)
		}
		n = 0
		for range 2 {
			_ = must[*client.Done](t)(c.Once(ctx, "for good", works, client.Keep(-1)))
		}
		if n != 1 {
			t.Errorf("got %d runs of a task that is kept forever, want 1", n)
		}
		boom := errors.New("boom")
		fails := func(context.Context, *client.Claim) (string, error) { return "", boom }
		_, err := c.Once(ctx, "later", fails, client.RetryDelay(time.Hour))
		wantErr(t, err, boom)
		_, err = c.Once(ctx, "later", fails, client.RetryDelay(time.Hour), client.Wait(0))
		wantErr(t, err, client.ErrHeld)
		_ = must[*client.Done](t)(c.Once(ctx, "seldom", works, client.Every(time.Second), client.AtLeast(time.Hour)))
		n = 0
		for end := time.Now().Add(1100 * time.Millisecond); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			_, _ = c.Once(ctx, "seldom", works, client.Every(time.Second), client.AtLeast(time.Hour), client.Wait(0))
		}
		if n != 0 {
			t.Errorf("got %d runs within the minimum interval, want 0", n)
		}
	})
}

// A cancelled task waiter leaves the queue.
func TestCancelledTaskWaiterLeavesQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		begun, stop := make(chan struct{}), make(chan struct{})
		first := make(chan error, 1)
		go func() {
			_, err := c.Once(ctx, "t", func(context.Context, *client.Claim) (string, error) {
				close(begun)
				<-stop
				return "42", nil
			})
			first <- err
		}()
		<-begun
		waits, giveUp := context.WithCancel(ctx)
		second := make(chan error, 1)
		go func() {
			_, err := c.Once(waits, "t", func(context.Context, *client.Claim) (string, error) { return "", nil })
			second <- err
		}()
		waitFor(t, func() bool { return must[*client.TaskInfo](t)(c.Task(ctx, "t")).QueueLength == 1 })
		giveUp()
		wantErr(t, <-second, context.Canceled)
		waitFor(t, func() bool { return must[*client.TaskInfo](t)(c.Task(ctx, "t")).QueueLength == 0 })
		close(stop)
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

func TestWatchTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		var last client.Event
		for e, err := range c.Watch(ctx, client.OfTask("t")) {
			if err != nil {
				t.Fatal(err)
			}
			if e.Kind == client.EventBegan {
				_ = must[*client.Done](t)(c.Once(ctx, "t", func(context.Context, *client.Claim) (string, error) { return "42", nil }))
			}
			if last = e; e.Kind == "task_done" {
				break
			}
		}
		if last.Name != "t" || last.Status != client.TaskDone || last.Attempt != 1 || last.Result != "42" {
			t.Errorf("got the unexpected event %+v", last)
		}
	})
}

// lossyTransport forwards every request, but drops the first response for each method and path
// other than GET.
type lossyTransport struct {
	next http.RoundTripper
	mu   sync.Mutex // guards seen
	seen map[string]bool
}

func (f *lossyTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := f.next.RoundTrip(req)
	f.mu.Lock()
	defer f.mu.Unlock()
	what := req.Method + " " + req.URL.Path
	if err != nil || f.seen[what] || req.Method == http.MethodGet {
		return resp, err
	}
	f.seen[what] = true
	_ = resp.Body.Close()
	return nil, errors.New("the answer is lost")
}

// Every kind of request is idempotent.
func TestAllRequestsSurviveLostResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		lossy := &lossyTransport{next: server.HTTPClient().Transport, seen: map[string]bool{}}
		c, ctx := dial(t, server, client.WithHTTPClient(&http.Client{Transport: lossy})), within(t)
		l := must[*client.Lease](t)(c.TryLock(ctx, "x"))
		if l.Token() != 1 {
			t.Errorf("got token %d, want 1", l.Token())
		}
		outliveTTL(t, l)
		unlock(t, l)
		unlock(t, must[*client.Lease](t)(c.TryLockAll(ctx, []string{"a", "b"})))

		s := must[*client.Session](t)(c.Open(ctx))
		a := must[*client.Lease](t)(s.TryLock(ctx, "y"))
		b := must[*client.Lease](t)(s.Lock(ctx, "y"))
		unlock(t, a)
		if !must[*client.LockInfo](t)(c.Get(ctx, "y")).Held {
			t.Error("a retried release ended both reentrant leases")
		}
		unlock(t, b)
		if err := s.End(ctx); err != nil {
			t.Error(err)
		}

		n := 0
		done := must[*client.Done](t)(c.Once(ctx, "t", func(ctx context.Context, claim *client.Claim) (string, error) {
			n++
			return "42", claim.Progress(ctx, "half")
		}))
		if n != 1 || !done.Mine || done.Attempt != 1 {
			t.Errorf("%d runs, %+v", n, done)
		}
		boom := errors.New("boom")
		_, err := c.Once(ctx, "f", func(context.Context, *client.Claim) (string, error) { return "", boom })
		wantErr(t, err, boom)
		if info := must[*client.TaskInfo](t)(c.Task(ctx, "f")); info.Status != client.TaskOpen || info.Attempt != 1 {
			t.Errorf("got the unexpected task %+v", info)
		}
	})
}

// A restarted process reopens its session without knowing which sequence numbers it has used.
func TestResumedSessionNeedsNoSequenceNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		ctx, id := within(t), client.NewKey()
		s := must[*client.Session](t)(dial(t, server).Open(ctx, client.Key(id)))
		for range 100 { // more requests than the server remembers
			unlock(t, must[*client.Lease](t)(s.Lock(ctx, "a")))
		}
		kept := must[*client.Lease](t)(s.Lock(ctx, "kept"))
		c := dial(t, server)
		s = must[*client.Session](t)(c.Open(ctx, client.Key(id)))
		again := must[*client.Lease](t)(s.Lock(ctx, "kept"))
		if again.Token() != kept.Token() {
			t.Error("the resumed session has a different lease")
		}
		unlock(t, must[*client.Lease](t)(s.Lock(ctx, "a")))
		if info := must[*client.LockInfo](t)(c.Get(ctx, "a")); info.Held {
			t.Error("the lock was not released")
		}
	})
}
