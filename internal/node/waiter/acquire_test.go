package waiter_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestReleaseWakesTheNextWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		first := MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
		MustAcquire(t, n, AcquireCmd("db", "b", 0), locktable.Held)
		var got locktable.Outcome
		var wg sync.WaitGroup
		wg.Go(func() { got = MustAcquire(t, n, AcquireCmd("db", "c", -1), locktable.Granted) })
		synctest.Sleep(10 * time.Second)
		released := time.Now()
		MustRelease(t, n, "db", "a")
		wg.Wait()
		if waited := time.Since(released); waited != 0 {
			t.Errorf("the waiter got the lock %v after the release", waited)
		}
		if got.Token != first.Token+1 || got.Waited != 10*time.Second {
			t.Errorf("granted with token %d after %v", got.Token, got.Waited)
		}
	})
}

func TestExpiryReachesTheWaiterWhenDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
		start := time.Now()
		MustAcquire(t, n, AcquireCmd("db", "b", time.Minute), locktable.Granted)
		if took := time.Since(start); took != 30*time.Second {
			t.Errorf("the lease of 30 s ended after %v", took)
		}
	})
}

func TestWaitTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
		start := time.Now()
		o := MustAcquire(t, n, AcquireCmd("db", "b", 3*time.Second), locktable.Held)
		if took := time.Since(start); took != 3*time.Second || o.Waited != took {
			t.Errorf("the wait of 3 s took %v, reported %v", took, o.Waited)
		}
		if o.Holder == nil || o.Holder.Holders != 1 {
			t.Errorf("got holder %+v", o.Holder)
		}
	})
}

func TestClientThatLeavesIsNeverGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
		ctx, leave := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			_, err := n.Acquire(ctx, AcquireCmd("db", "b", -1), node.Policy{})
			ended <- err
		}()
		// well past the grace period; a's lease expires and b gets the lock
		synctest.Sleep(45 * time.Second)
		if err := Receive(t, ended); err != nil {
			t.Fatal(err)
		}
		go func() {
			_, err := n.Acquire(ctx, AcquireCmd("db", "c", -1), node.Policy{})
			ended <- err
		}()
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Fatalf("got %d waiters, want 1", got)
		}
		leave()
		if err := Receive(t, ended); !errors.Is(err, context.Canceled) {
			t.Errorf("got error %v", err)
		}
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 0 {
			t.Errorf("got %d waiters after the client left", got)
		}
		MustRelease(t, n, "db", "b")
		MustAcquire(t, n, AcquireCmd("db", "d", 0), locktable.Granted)
	})
}

// A client that reconnects before the server notices that the old connection is gone keeps its
// queue position.
func TestRetryOutlivesOldConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
		ctx, leave := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = n.Acquire(ctx, AcquireCmd("db", "b", -1), node.Policy{}) })
		synctest.Wait()
		retry := StartAcquire(t.Context(), n, AcquireCmd("db", "b", -1), node.Policy{})
		leave()
		wg.Wait()
		AssertPending(t, retry)
		MustRelease(t, n, "db", "a")
		if got := Receive(t, retry); got.Err != nil || got.Out.Code != locktable.Granted || got.Out.Token != 2 {
			t.Errorf("got code %d, token %d, error %v", got.Out.Code, got.Out.Token, got.Err)
		}
	})
}

func TestQueuePositionNeedsKeepalives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		a := AcquireCmd("db", "a", 0)
		a.Ttl = int64(time.Hour)
		MustAcquire(t, n, a, locktable.Granted)
		done := make(chan locktable.Code)
		go func() {
			o, _ := n.Acquire(t.Context(), AcquireCmd("db", "b", 10*time.Minute), node.Policy{})
			done <- o.Code
		}()
		// A waiter without keepalives, as a failed node leaves it behind.
		orphan := AcquireCmd("db", "ghost", 10*time.Minute)
		if o, err := n.Propose(t.Context(), command.FromAcquire(orphan)); err != nil || o.Code != locktable.Waiting {
			t.Fatal(o, err)
		}
		synctest.Sleep(5 * time.Minute)
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Errorf("got %d waiters, want only the polled one", got)
		}
		MustRelease(t, n, "db", "a")
		if code := Receive(t, done); code != locktable.Granted {
			t.Errorf("got code %d", code)
		}
	})
}

// After a pause longer than the grace period, the first entry would expire all queue positions.
// Their clients are still connected and keep them.
func TestQueuePositionSurvivesProcessPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skipped atomic.Int64
		n := OpenConfig(t, node.Config{Simulation: &node.Simulation{
			Elapsed: func(start time.Time) time.Duration { return time.Since(start) + time.Duration(skipped.Load()) },
		}})
		a := AcquireCmd("db", "a", 0)
		a.Ttl = int64(time.Hour)
		MustAcquire(t, n, a, locktable.Granted)
		done := make(chan locktable.Code)
		go func() {
			o, _ := n.Acquire(t.Context(), AcquireCmd("db", "b", 10*time.Minute), node.Policy{})
			done <- o.Code
		}()
		synctest.Wait()
		// As if the process had been paused for a minute.
		skipped.Store(int64(time.Minute))
		MustRelease(t, n, "db", "a")
		if code := Receive(t, done); code != locktable.Granted {
			t.Errorf("got code %d", code)
		}
	})
}

// While the log is slow, k's connection breaks just before its grant, and the client retries with
// the same lock key. The grant stands, and the retry gets it.
func TestRetryGetsTheGrantOfABrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pause, resume := OpenPausable(t)
		MustAcquire(t, n, AcquireCmd("db", "h", 0), locktable.Granted)
		ctx, leave := context.WithCancel(t.Context())
		first := StartWaiter(ctx, n, "k")
		other := StartWaiter(t.Context(), n, "x")
		pause()
		go func() {
			_, _ = n.Propose(t.Context(), command.FromRelease(&command.Release{Name: "db", Key: Key("h")}))
		}()
		synctest.Wait()
		leave()
		synctest.Wait()
		second := StartWaiter(t.Context(), n, "k")
		resume()
		Receive(t, first)
		if a := Receive(t, second); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("k: code %d, error %v", a.Out.Code, a.Err)
		}
		AssertPending(t, other)
	})
}

// The cancellation of the first queue position must not be delivered to the retry.
func TestEarlierCancellationIsNotDeliveredToRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pause, resume := OpenPausable(t)
		MustAcquire(t, n, AcquireCmd("db", "h", 0), locktable.Granted)
		ctx, leave := context.WithCancel(t.Context())
		first := StartWaiter(ctx, n, "k")
		pause()
		leave()
		synctest.Wait()
		second := StartWaiter(t.Context(), n, "k")
		resume()
		Receive(t, first)
		AssertPending(t, second)
		MustRelease(t, n, "db", "h")
		if a := Receive(t, second); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("k: code %d, error %v", a.Out.Code, a.Err)
		}
	})
}

// Of two requests with the same lock key, the newer owns the queue position and the older is
// cancelled. So a grant that the newer one abandons was never delivered to the other.
func TestNewerRequestOwnsQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		MustAcquire(t, n, AcquireCmd("db", "h", 0), locktable.Granted)
		older := StartWaiter(t.Context(), n, "k")
		newer := StartWaiter(t.Context(), n, "k")
		if a := Receive(t, older); a.Err != nil || a.Out.Code != locktable.Cancelled {
			t.Errorf("the older connection: code %d, error %v", a.Out.Code, a.Err)
		}
		AssertPending(t, newer)
		MustRelease(t, n, "db", "h")
		if a := Receive(t, newer); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("the newer connection: code %d, error %v", a.Out.Code, a.Err)
		}
	})
}
