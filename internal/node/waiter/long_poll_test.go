package waiter_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/waiter"
)

// pollTimeout is the default duration of a long poll in these tests.
const pollTimeout = 10 * time.Second

// longPoll is the policy of a client that long polls with its own lock key.
func longPoll(d time.Duration) node.Policy { return node.Policy{Poll: d} }

// holdLong acquires the lock "db" with the key "h" for ten minutes.
func holdLong(t *testing.T, n *Node) {
	t.Helper()
	a := AcquireCmd("db", "h", 0)
	a.Ttl = int64(10 * time.Minute)
	MustAcquire(t, n, a, locktable.Granted)
}

// mustPoll sends one long poll for the lock "db".
func mustPoll(t *testing.T, n *Node, key string, wait time.Duration, want locktable.Code) locktable.Outcome {
	t.Helper()
	o, err := n.Acquire(t.Context(), AcquireCmd("db", key, wait), longPoll(pollTimeout))
	if err != nil || o.Code != want {
		t.Fatalf("poll of %s: code %d, error %v, want %d", key, o.Code, err, want)
	}
	return o
}

func keptFor(o *locktable.Outcome) time.Duration { return o.Deadline.Sub(o.Now) }

func TestPollReportsQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		first := StartWaiter(t.Context(), n, "x")
		time.Sleep(time.Second) // so that x times out during the sixth poll, not at its end
		start := time.Now()
		for i := range 10 {
			o := mustPoll(t, n, "k", -1, locktable.Waiting)
			if took := time.Since(start); took != time.Duration(i+1)*pollTimeout {
				t.Errorf("poll %d ended after %v", i, took)
			}
			if o.Position != 2-i/5 || o.Holder == nil || o.Holder.Waiters != 2-i/5 {
				t.Errorf("poll %d: position %d, holder %+v", i, o.Position, o.Holder)
			}
			if late := time.Since(start) - o.Waited; late < 0 || late > time.Second {
				t.Errorf("poll %d: waited %v, which is %v too little", i, o.Waited, late)
			}
			if d := keptFor(&o); d < pollTimeout || d > 15*time.Second {
				t.Errorf("poll %d: kept for %v", i, d)
			}
		}
		if a := Receive(t, first); a.Out.Code != locktable.Held {
			t.Errorf("the other's wait of a minute: code %d, %v", a.Out.Code, a.Err)
		}
	})
}

// A queue position lasts as long as the response said, and not much longer.
func TestQueuePositionLastsBetweenPolls(t *testing.T) {
	for _, length := range []time.Duration{time.Millisecond, 7 * time.Second, pollTimeout, 40 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := Open(t, "")
			holdLong(t, n)
			o, err := n.Acquire(t.Context(), AcquireCmd("db", "k", -1), longPoll(length))
			if err != nil || o.Code != locktable.Waiting || keptFor(&o) < 7*time.Second {
				t.Fatalf("got code %d, kept for %v, error %v", o.Code, keptFor(&o), err)
			}
			time.Sleep(keptFor(&o) - time.Millisecond)
			if got := QueueLen(t, n, "db"); got != 1 {
				t.Errorf("poll of %v: %d queue positions before the end of the grace period", length, got)
			}
			time.Sleep(2 * time.Second)
			if got := QueueLen(t, n, "db"); got != 0 {
				t.Errorf("poll of %v: %d queue positions after the end of the grace period", length, got)
			}
		})
	}
}

// A client that polls again in time keeps its queue position, even if the log is slow and commits
// the poll after the deadline.
func TestPollDuringSlowLogKeepsQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pause, resume := OpenPausable(t)
		holdLong(t, n)
		o := mustPoll(t, n, "k", -1, locktable.Waiting)
		later := StartWaiter(t.Context(), n, "x")
		time.Sleep(keptFor(&o) - time.Second)
		pause()
		back := StartAcquire(t.Context(), n, AcquireCmd("db", "k", -1), longPoll(pollTimeout))
		time.Sleep(4 * time.Second)
		resume()
		time.Sleep(time.Second)
		MustRelease(t, n, "db", "h")
		select {
		case a := <-back:
			if a.Err != nil || a.Out.Code != locktable.Granted {
				t.Errorf("got code %d, %v", a.Out.Code, a.Err)
			}
		case a := <-later:
			t.Errorf("the later waiter got the lock: code %d, %v", a.Out.Code, a.Err)
		}
	})
}

func TestQueuePositionEndsWithWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		o := mustPoll(t, n, "k", 12*time.Second, locktable.Waiting)
		if d := keptFor(&o); d != 2*time.Second {
			t.Errorf("got kept for %v", d)
		}
		time.Sleep(3 * time.Second)
		mustPoll(t, n, "k", 0, locktable.Held)
		// A wait that ends with the poll, or before it, times out.
		for _, wait := range []time.Duration{pollTimeout, 4 * time.Second} {
			start := time.Now()
			if o := mustPoll(t, n, "k", wait, locktable.Held); o.Waited != wait || time.Since(start) != wait {
				t.Errorf("waited %v, returned after %v", o.Waited, time.Since(start))
			}
		}
	})
}

// A grant between two polls is kept for the next one.
func TestGrantBetweenPollsIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		mustPoll(t, n, "k", time.Minute, locktable.Waiting)
		later := StartWaiter(t.Context(), n, "x")
		MustRelease(t, n, "db", "h")
		time.Sleep(5 * time.Second)
		o := mustPoll(t, n, "k", 50*time.Second, locktable.Granted)
		if left := o.Deadline.Sub(o.Now); left < 24*time.Second || left > 26*time.Second {
			t.Errorf("%v are left", left)
		}
		AssertPending(t, later)
		time.Sleep(20 * time.Second)
		if again := mustPoll(t, n, "k", 0, locktable.Granted); again.Token != o.Token {
			t.Errorf("got token %d, then %d", o.Token, again.Token)
		}
		MustRelease(t, n, "db", "k")
		if a := Receive(t, later); a.Out.Code != locktable.Granted || a.Out.Token != o.Token+1 {
			t.Errorf("got code %d, token %d after %d", a.Out.Code, a.Out.Token, o.Token)
		}
	})
}

// A grant that is never fetched expires early, however the client left. A fetched one lasts.
func TestUnfetchedGrantExpiresEarly(t *testing.T) {
	for name, leave := range map[string]func(*testing.T, *Node, *command.Acquire){
		"between polls": func(t *testing.T, n *Node, a *command.Acquire) {
			if o, err := n.Acquire(t.Context(), a, longPoll(pollTimeout)); err != nil || o.Code != locktable.Waiting {
				t.Fatalf("got code %d, error %v", o.Code, err)
			}
		},
		"in a poll": func(t *testing.T, n *Node, a *command.Acquire) {
			ctx, cancel := context.WithTimeout(t.Context(), pollTimeout/2)
			defer cancel()
			if o, err := n.Acquire(ctx, a, longPoll(pollTimeout)); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got code %d, error %v", o.Code, err)
			}
		},
	} {
		for _, fetched := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				n := Open(t, "")
				holdLong(t, n)
				a := AcquireCmd("db", "k", time.Minute)
				a.Ttl = int64(time.Hour)
				leave(t, n, a)
				MustRelease(t, n, "db", "h")
				later := StartAcquire(t.Context(), n, AcquireCmd("db", "x", -1), node.Policy{})
				if fetched {
					time.Sleep(waiter.DisconnectGrace / 2)
					token := MustAcquire(t, n, &command.Acquire{Name: "db", Key: a.GetKey(), Ttl: a.GetTtl()}, locktable.Granted).Token
					time.Sleep(2 * locktable.MaxFirstTTL)
					AssertPending(t, later)
					if again := MustAcquire(t, n, AcquireCmd("db", "k", 0), locktable.Granted); again.Token != token {
						t.Errorf("%s: token %d, then %d", name, token, again.Token)
					}
					return
				}
				time.Sleep(locktable.MaxFirstTTL - time.Second)
				AssertPending(t, later)
				time.Sleep(2 * time.Second)
				MustAcquire(t, n, AcquireCmd("db", "x", 0), locktable.Granted)
			})
		}
	}
}

// A grant at the very end of a poll is returned by that poll or by the next.
func TestGrantAtEndOfPollIsNotLost(t *testing.T) {
	for _, before := range []time.Duration{time.Nanosecond, 0, -time.Nanosecond} {
		for range 10 {
			synctest.Test(t, func(t *testing.T) {
				n := Open(t, "")
				holdLong(t, n)
				got := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
				time.Sleep(pollTimeout - before)
				MustRelease(t, n, "db", "h")
				a := Receive(t, got)
				if a.Err != nil || a.Out.Code != locktable.Granted && a.Out.Code != locktable.Waiting {
					t.Fatalf("got code %d, error %v", a.Out.Code, a.Err)
				}
				if o := mustPoll(t, n, "k", time.Minute, locktable.Granted); a.Out.Code == locktable.Granted && a.Out.Token != o.Token {
					t.Errorf("got token %d, then %d", a.Out.Token, o.Token)
				}
			})
		}
	}
}

// When the connection breaks, a client that knows its lock key keeps its queue position, and any
// other loses it at once.
func TestDisconnectDuringPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		ctx, leave := context.WithCancel(t.Context())
		first := StartAcquire(ctx, n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		later := StartWaiter(t.Context(), n, "x")
		time.Sleep(5 * time.Second)
		leave()
		if a := Receive(t, first); !errors.Is(a.Err, context.Canceled) {
			t.Fatalf("got code %d, error %v", a.Out.Code, a.Err)
		}
		time.Sleep(waiter.DisconnectGrace - time.Second)
		again := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		MustRelease(t, n, "db", "h")
		if a := Receive(t, again); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("got code %d, error %v", a.Out.Code, a.Err)
		}
		AssertPending(t, later)

		ctx, leave = context.WithCancel(t.Context())
		go func() {
			_, _ = n.Acquire(ctx, AcquireCmd("db", "z", time.Minute), node.Policy{NewKey: true, Poll: pollTimeout})
		}()
		synctest.Wait()
		leave()
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Errorf("got %d queue positions", got)
		}
	})
}

// A client that hangs up and does not return leaves the queue within 5 s.
func TestDeadClientLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		ctx, die := context.WithCancel(t.Context())
		first := StartAcquire(ctx, n, AcquireCmd("db", "k", -1), longPoll(pollTimeout))
		die()
		Receive(t, first)
		time.Sleep(5 * time.Second)
		if got := QueueLen(t, n, "db"); got != 0 {
			t.Errorf("got %d waiters", got)
		}
	})
}

// The time to return counts from the disconnect, even if the node's lock table was behind then.
func TestDisconnectFromLaggingNodeKeepsQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pause, resume := OpenPausable(t)
		holdLong(t, n)
		ctx, leave := context.WithCancel(t.Context())
		poll := StartAcquire(ctx, n, AcquireCmd("db", "k", -1), longPoll(pollTimeout))

		pause()
		time.Sleep(waiter.DisconnectGrace)
		leave()
		Receive(t, poll)
		resume()
		MustPropose(t, n, TryLockCmd("other"), locktable.Granted) // brings the table's clock up to date

		time.Sleep(waiter.DisconnectGrace - time.Second)
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Errorf("got %d waiters, want 1", got)
		}
	})
}

// A client that is told of an unknown outcome has not hung up, and has the whole grace period for
// its next poll (S8). One that does not know its lock key cannot poll again.
func TestPollWithUnknownOutcome(t *testing.T) {
	for _, c := range []struct {
		name    string
		policy  node.Policy
		waiters int
	}{
		{"own key", longPoll(pollTimeout), 1},
		{"generated key", node.Policy{NewKey: true, Poll: pollTimeout}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, pause, resume := OpenPausable(t)
				holdLong(t, n)

				pause()
				poll := StartAcquire(t.Context(), n, AcquireCmd("db", "k", -1), c.policy)
				err := ReceiveWithin(t, time.Minute, poll).Err
				resume()
				if !errors.Is(err, node.ErrUnknown) {
					t.Fatalf("got error %v, want an unknown outcome", err)
				}

				time.Sleep(waiter.DisconnectGrace + time.Second)
				if got := QueueLen(t, n, "db"); got != c.waiters {
					t.Errorf("got %d waiters, want %d", got, c.waiters)
				}

				time.Sleep(15 * time.Second)
				if got := QueueLen(t, n, "db"); got != 0 {
					t.Errorf("got %d waiters after the grace period", got)
				}
			})
		})
	}
}

// A client that polls again while its earlier poll is blocked keeps its queue position, even if a
// delayed copy arrives last.
func TestOverlappingPollsKeepQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		older := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		newer := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		start := time.Now()
		if a := Receive(t, older); a.Err != nil || a.Out.Code != locktable.Waiting || a.Out.Position != 1 || time.Since(start) > waiter.SupersededDelay {
			t.Errorf("the older request: code %d, position %d, error %v, after %v", a.Out.Code, a.Out.Position, a.Err, time.Since(start))
		}
		AssertPending(t, newer)
		late := AcquireCmd("db", "k", time.Minute)
		late.RequestId = n.Waiters.NewRequestID()
		MustPropose(t, n, command.FromAcquire(late), locktable.Waiting)
		MustRelease(t, n, "db", "h")
		if a := Receive(t, newer); a.Err != nil || a.Out.Code != locktable.Waiting {
			t.Errorf("got code %d, error %v", a.Out.Code, a.Err)
		}
		mustPoll(t, n, "k", time.Minute, locktable.Granted)
	})
}

// A superseded poll returns no later than its wait ends.
func TestSupersededPollReturnsByEndOfWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		start := time.Now()
		older := StartAcquire(t.Context(), n, AcquireCmd("db", "k", 3*time.Second), longPoll(pollTimeout))
		time.Sleep(2900 * time.Millisecond)
		newer := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		if a := Receive(t, older); a.Err != nil || a.Out.Code != locktable.Waiting || time.Since(start) != 3*time.Second {
			t.Errorf("got code %d, error %v, after %v", a.Out.Code, a.Err, time.Since(start))
		}
		AssertPending(t, newer)
	})
}

func TestCancellationEndsPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		got := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		start := time.Now()
		MustRelease(t, n, "db", "k")
		if a := Receive(t, got); a.Err != nil || a.Out.Code != locktable.Cancelled || time.Since(start) > 0 {
			t.Errorf("got code %d, error %v, after %v", a.Out.Code, a.Err, time.Since(start))
		}
		mustPoll(t, n, "k", time.Minute, locktable.KeySpent)
	})
}

// In a session, a poll may reuse the first poll's sequence number or have a new one.
func TestPollsWithSequenceNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		id := Key("s")
		MustPropose(t, n, command.FromOpenSession(&command.OpenSession{Id: id, Ttl: int64(time.Hour)}), locktable.Opened)
		numbered := func(number uint64, want locktable.Code) locktable.Outcome {
			t.Helper()
			a := AcquireCmd("db", "k", time.Minute)
			a.Ttl, a.Session, a.Request = 0, id, number
			o, err := n.Acquire(t.Context(), a, longPoll(pollTimeout))
			if err != nil || o.Code != want {
				t.Fatalf("number %d: code %d, error %v, want %d", number, o.Code, err, want)
			}
			return o
		}
		numbered(1, locktable.Waiting)
		later := StartWaiter(t.Context(), n, "x")
		numbered(1, locktable.Waiting)
		numbered(2, locktable.Waiting)
		MustRelease(t, n, "db", "h")
		token := numbered(1, locktable.Granted).Token
		if again := numbered(3, locktable.Granted); again.Token != token {
			t.Errorf("got token %d, then %d", token, again.Token)
		}
		AssertPending(t, later)
	})
}

// At shutdown, waiters get ErrStopping. Only those that know their lock key keep their queue
// position.
func TestShutdownDuringPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		got := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), longPoll(pollTimeout))
		for key, poll := range map[string]time.Duration{"y": 0, "z": pollTimeout} {
			go func() {
				if _, err := n.Acquire(t.Context(), AcquireCmd("db", key, time.Minute), node.Policy{NewKey: true, Poll: poll}); !errors.Is(err, node.ErrStopping) {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 3 {
			t.Errorf("got %d queue positions before", got)
		}
		n.StopWaiting()
		if a := Receive(t, got); !errors.Is(a.Err, node.ErrStopping) {
			t.Errorf("got code %d, error %v", a.Out.Code, a.Err)
		}
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Errorf("got %d queue positions", got)
		}
		MustAcquire(t, n, AcquireCmd("free", "f", 0), locktable.Granted) // a try-lock is still served
	})
}

func TestLongPollForTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		claim := func(key string, wait time.Duration, want locktable.Code) locktable.Outcome {
			t.Helper()
			c := ClaimCmd("t", key, wait)
			c.Ttl = int64(time.Hour)
			o, err := n.Acquire(t.Context(), c, longPoll(pollTimeout))
			if err != nil || o.Code != want {
				t.Fatalf("got code %d, error %v, want %d", o.Code, err, want)
			}
			return o
		}
		claim("a", 0, locktable.Granted)
		progress := "half"
		for range 2 {
			report := command.FromRenewTask(&command.RenewTask{Name: "t", Key: Key("a"), Progress: new(progress)})
			time.AfterFunc(pollTimeout/2, func() { _, _ = n.Propose(t.Context(), report) })
			o := claim("b", time.Minute, locktable.Waiting)
			if o.Task == nil || o.Task.Status != locktable.TaskRunning || o.Task.Progress != progress || o.Position != 1 || keptFor(&o) < pollTimeout {
				t.Errorf("got task %+v, position %d, kept for %v", o.Task, o.Position, keptFor(&o))
			}
			progress += "!"
		}
		MustFinish(t, n, "t", "a", "result")
		if o := claim("b", time.Minute, locktable.NotClaimable); o.Task.Status != locktable.TaskDone || o.Task.Text != "result" {
			t.Errorf("got task %+v", o.Task)
		}
	})
}

// A client that polls different nodes during a failover stays ahead of a later client.
func TestPollsKeepQueuePositionAcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		f := c.Followers()
		holdLong(t, old)
		mustPoll(t, old, "k", -1, locktable.Waiting)
		later := pollUntilDone(t, f[0], "x")
		mustPoll(t, f[0], "k", -1, locktable.Waiting)

		// A poll on the partitioned leader fails with an unknown outcome.
		lost := StartAcquire(t.Context(), old, AcquireCmd("db", "k", -1), longPoll(pollTimeout))
		time.Sleep(2 * time.Second)
		c.Isolate(c.Addrs[name], true)
		delete(c.Nodes, name)
		if a := Receive(t, lost); !errors.Is(a.Err, node.ErrUnknown) {
			t.Fatalf("got code %d, error %v", a.Out.Code, a.Err)
		}
		if o := mustPoll(t, f[1], "k", -1, locktable.Waiting); o.Position != 1 || o.Holder.Waiters != 2 {
			t.Errorf("got position %d, %+v", o.Position, o.Holder)
		}

		// The old leader returns. Its stale record of the client does no harm.
		c.Isolate(c.Addrs[name], false)
		c.Nodes[name] = old
		mustPoll(t, f[0], "k", -1, locktable.Waiting)
		if o := mustPoll(t, old, "k", -1, locktable.Waiting); o.Position != 1 || o.Holder.Waiters != 2 {
			t.Errorf("got position %d, %+v", o.Position, o.Holder)
		}
		MustRelease(t, f[1], "db", "h")
		time.Sleep(3 * time.Second)
		granted := mustPoll(t, f[1], "k", -1, locktable.Granted)
		AssertPending(t, later)
		time.Sleep(10 * time.Second)
		if again := mustPoll(t, f[0], "k", -1, locktable.Granted); again.Token != granted.Token {
			t.Errorf("got token %d, then %d", granted.Token, again.Token)
		}
		MustRelease(t, old, "db", "k")
		if a := Receive(t, later); a.Err != nil || a.Out.Code != locktable.Granted || a.Out.Token != granted.Token+1 {
			t.Errorf("got code %d, token %d, error %v", a.Out.Code, a.Out.Token, a.Err)
		}
	})
}

// pollUntilDone long polls for the lock "db" until the wait has a result.
func pollUntilDone(t *testing.T, n *Node, key string) <-chan Result {
	got := make(chan Result, 1)
	go func() {
		for {
			o, err := n.Acquire(t.Context(), AcquireCmd("db", key, -1), longPoll(pollTimeout))
			if err != nil || o.Code != locktable.Waiting {
				got <- Result{Out: o, Err: err}
				return
			}
		}
	}()
	synctest.Wait()
	return got
}
