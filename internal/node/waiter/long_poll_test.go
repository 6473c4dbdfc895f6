package waiter_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/waiter"
)

// oneSlice is how long a slice lasts, if nothing else is said.
const oneSlice = 10 * time.Second

// kept is what a client asks for that waits in slices with a key of its own.
func kept(d time.Duration) node.Policy { return node.Policy{Poll: d} }

// holdLong gives the lock db to h for ten minutes.
func holdLong(t *testing.T, n *Node) {
	t.Helper()
	a := AcquireCmd("db", "h", 0)
	a.Ttl = int64(10 * time.Minute)
	MustAcquire(t, n, a, locktable.Granted)
}

// slice waits for the lock db with key for one slice of ten seconds, or less.
func slice(t *testing.T, n *Node, key string, wait time.Duration, want locktable.Code) locktable.Outcome {
	t.Helper()
	o, err := n.Acquire(t.Context(), AcquireCmd("db", key, wait), kept(oneSlice))
	if err != nil || o.Code != want {
		t.Fatalf("slice of %s: code %d, error %v, want %d", key, o.Code, err, want)
	}
	return o
}

func keptBy(o *locktable.Outcome) time.Duration { return o.Deadline.Sub(o.Now) }

func TestSliceTellsHowThePlaceStands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		first := StartWaiter(t.Context(), n, "x")
		time.Sleep(time.Second) // virtual; its wait of a minute ends during the sixth slice, not with it
		start := time.Now()
		for i := range 10 {
			o := slice(t, n, "k", -1, locktable.Waiting)
			if took := time.Since(start); took != time.Duration(i+1)*oneSlice {
				t.Errorf("slice %d ended after %v", i, took)
			}
			if o.Position != 2-i/5 || o.Holder == nil || o.Holder.Waiters != 2-i/5 {
				t.Errorf("slice %d: position %d, holder %+v", i, o.Position, o.Holder)
			}
			if late := time.Since(start) - o.Waited; late < 0 || late > time.Second {
				t.Errorf("slice %d: waited %v, which is %v too little", i, o.Waited, late)
			}
			if d := keptBy(&o); d < oneSlice || d > 15*time.Second {
				t.Errorf("slice %d: kept for %v", i, d)
			}
		}
		if a := Receive(t, first); a.Out.Code != locktable.Held {
			t.Errorf("the other's wait of a minute: code %d, %v", a.Out.Code, a.Err)
		}
	})
}

// The place stays as long as it was said, for its own client only, and not much longer: there are no ghosts.
func TestPlaceStaysBetweenSlices(t *testing.T) {
	for _, length := range []time.Duration{time.Millisecond, 7 * time.Second, oneSlice, 40 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := Open(t, "")
			holdLong(t, n)
			o, err := n.Acquire(t.Context(), AcquireCmd("db", "k", -1), kept(length))
			if err != nil || o.Code != locktable.Waiting || keptBy(&o) < 7*time.Second {
				t.Fatalf("code %d, kept for %v, error %v", o.Code, keptBy(&o), err)
			}
			time.Sleep(keptBy(&o) - time.Millisecond) // virtual
			if got := QueueLen(t, n, "db"); got != 1 {
				t.Errorf("slice of %v: %d places before the end of the grace", length, got)
			}
			time.Sleep(2 * time.Second) // virtual
			if got := QueueLen(t, n, "db"); got != 0 {
				t.Errorf("slice of %v: %d places after the end of the grace", length, got)
			}
		})
	}
}

// A wait that ends before the grace ends the place.
// TestComesBackIntoASlowLog: who comes back for the rest of its wait in the time that it was told keeps its place, although the log is slow
// just then and the next entry comes after that time.
func TestComesBackIntoASlowLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pause, resume := OpenPausable(t)
		holdLong(t, n)
		o := slice(t, n, "k", -1, locktable.Waiting)
		later := StartWaiter(t.Context(), n, "x")
		time.Sleep(keptBy(&o) - time.Second)
		pause()
		back := StartAcquire(t.Context(), n, AcquireCmd("db", "k", -1), kept(oneSlice))
		time.Sleep(4 * time.Second)
		resume()
		time.Sleep(time.Second)
		MustRelease(t, n, "db", "h")
		select {
		case a := <-back:
			if a.Err != nil || a.Out.Code != locktable.Granted {
				t.Errorf("code %d, %v", a.Out.Code, a.Err)
			}
		case a := <-later:
			t.Errorf("who came later got it: code %d, %v", a.Out.Code, a.Err)
		}
	})
}

func TestPlaceEndsWithTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		o := slice(t, n, "k", 12*time.Second, locktable.Waiting)
		if d := keptBy(&o); d != 2*time.Second {
			t.Errorf("kept for %v", d)
		}
		time.Sleep(3 * time.Second) // virtual
		slice(t, n, "k", 0, locktable.Held)
		// A wait that ends with its slice, or within it, has run out.
		for _, wait := range []time.Duration{oneSlice, 4 * time.Second} {
			start := time.Now()
			if o := slice(t, n, "k", wait, locktable.Held); o.Waited != wait || time.Since(start) != wait {
				t.Errorf("waited %v, told after %v", o.Waited, time.Since(start))
			}
		}
	})
}

// A grant that comes between two slices is nobody's to take back.
func TestGrantBetweenSlicesIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		slice(t, n, "k", time.Minute, locktable.Waiting)
		later := StartWaiter(t.Context(), n, "x")
		MustRelease(t, n, "db", "h")
		time.Sleep(5 * time.Second) // virtual
		o := slice(t, n, "k", 50*time.Second, locktable.Granted)
		if left := o.Deadline.Sub(o.Now); left < 24*time.Second || left > 26*time.Second {
			t.Errorf("%v are left", left)
		}
		AssertPending(t, later)
		time.Sleep(20 * time.Second) // virtual
		if again := slice(t, n, "k", 0, locktable.Granted); again.Token != o.Token {
			t.Errorf("token %d, then %d", o.Token, again.Token)
		}
		MustRelease(t, n, "db", "k")
		if a := Receive(t, later); a.Out.Code != locktable.Granted || a.Out.Token != o.Token+1 {
			t.Errorf("code %d, token %d after %d", a.Out.Code, a.Out.Token, o.Token)
		}
	})
}

// A grant that nobody comes back for does not last for its whole ttl, however its client left; one that was fetched does.
func TestGrantThatNobodyFetches(t *testing.T) {
	for name, leave := range map[string]func(*testing.T, *Node, *command.Acquire){
		"between slices": func(t *testing.T, n *Node, a *command.Acquire) {
			if o, err := n.Acquire(t.Context(), a, kept(oneSlice)); err != nil || o.Code != locktable.Waiting {
				t.Fatalf("code %d, error %v", o.Code, err)
			}
		},
		"in a slice": func(t *testing.T, n *Node, a *command.Acquire) {
			ctx, cancel := context.WithTimeout(t.Context(), oneSlice/2)
			defer cancel()
			if o, err := n.Acquire(ctx, a, kept(oneSlice)); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("code %d, error %v", o.Code, err)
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
				later := StartWaiter(t.Context(), n, "x")
				if fetched {
					time.Sleep(waiter.DisconnectGrace / 2) // virtual
					token := MustAcquire(t, n, &command.Acquire{Name: "db", Key: a.GetKey(), Ttl: a.GetTtl()}, locktable.Granted).Token
					time.Sleep(45 * time.Second) // virtual
					AssertPending(t, later)
					if again := MustAcquire(t, n, AcquireCmd("db", "k", 0), locktable.Granted); again.Token != token {
						t.Errorf("%s: token %d, then %d", name, token, again.Token)
					}
					return
				}
				start := time.Now()
				took := func() time.Duration { return time.Since(start) }
				least, most := 15*time.Second, 21*time.Second
				if name == "in a slice" { // its connection has ended
					least, most = waiter.DisconnectGrace-oneSlice/2, waiter.DisconnectGrace+time.Second
				}
				if a := Receive(t, later); a.Err != nil || a.Out.Code != locktable.Granted || took() < least || took() > most {
					t.Errorf("%s: code %d, error %v, after %v", name, a.Out.Code, a.Err, took())
				}
				slice(t, n, "k", 0, locktable.Held) // its key is not spent
			})
		}
	}
}

// Around the moment at which a slice ends, the answer is the grant, or the next one is.
func TestGrantAtTheEndOfASlice(t *testing.T) {
	for _, before := range []time.Duration{time.Nanosecond, 0, -time.Nanosecond} {
		for range 10 {
			synctest.Test(t, func(t *testing.T) {
				n := Open(t, "")
				holdLong(t, n)
				got := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
				time.Sleep(oneSlice - before) // virtual
				MustRelease(t, n, "db", "h")
				a := Receive(t, got)
				if a.Err != nil || a.Out.Code != locktable.Granted && a.Out.Code != locktable.Waiting {
					t.Fatalf("code %d, error %v", a.Out.Code, a.Err)
				}
				if o := slice(t, n, "k", time.Minute, locktable.Granted); a.Out.Code == locktable.Granted && a.Out.Token != o.Token {
					t.Errorf("token %d, then %d", a.Out.Token, o.Token)
				}
			})
		}
	}
}

// Whoever says that it comes back keeps its place when its connection breaks; whoever does not loses it at once.
func TestBrokenConnectionInASlice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		ctx, leave := context.WithCancel(t.Context())
		first := StartAcquire(ctx, n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
		later := StartWaiter(t.Context(), n, "x")
		time.Sleep(5 * time.Second) // virtual
		leave()
		if a := Receive(t, first); !errors.Is(a.Err, context.Canceled) {
			t.Fatalf("code %d, error %v", a.Out.Code, a.Err)
		}
		time.Sleep(waiter.DisconnectGrace - time.Second) // virtual
		again := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
		MustRelease(t, n, "db", "h")
		if a := Receive(t, again); a.Err != nil || a.Out.Code != locktable.Granted {
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
		AssertPending(t, later)

		ctx, leave = context.WithCancel(t.Context())
		go func() {
			_, _ = n.Acquire(ctx, AcquireCmd("db", "z", time.Minute), node.Policy{NewKey: true, Poll: oneSlice})
		}()
		synctest.Wait()
		leave()
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Errorf("%d places", got)
		}
	})
}

// Whoever hangs up and does not come back is dead: others wait no longer than 5 s for it, whether it was granted the lock meanwhile or not.
func TestDeadClientInTheQueue(t *testing.T) {
	for _, releasedAfter := range []time.Duration{0, waiter.DisconnectGrace - time.Millisecond, waiter.DisconnectGrace + time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := Open(t, "")
			holdLong(t, n)
			ctx, die := context.WithCancel(t.Context())
			first := StartAcquire(ctx, n, AcquireCmd("db", "k", -1), kept(oneSlice))
			later := StartWaiter(t.Context(), n, "x")
			die()
			Receive(t, first)
			start := time.Now()
			time.Sleep(releasedAfter) // virtual
			MustRelease(t, n, "db", "h")
			if a := Receive(t, later); a.Err != nil || a.Out.Code != locktable.Granted {
				t.Errorf("code %d, error %v", a.Out.Code, a.Err)
			}
			if took := time.Since(start); took > max(5*time.Second, releasedAfter) {
				t.Errorf("released after %v, the next one has the lock after %v", releasedAfter, took)
			}
		})
	}
}

// A client that asks again while an earlier request is parked keeps its place, also if the earlier one is the last to come.
func TestLaterSliceHasThePlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		older := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
		newer := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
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
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
		slice(t, n, "k", time.Minute, locktable.Granted)
	})
}

// Also one whose wait would have ended before its slice is answered by then.
func TestSupersededBeforeTheEndOfTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		start := time.Now()
		older := StartAcquire(t.Context(), n, AcquireCmd("db", "k", 3*time.Second), kept(oneSlice))
		time.Sleep(2900 * time.Millisecond) // virtual
		newer := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
		if a := Receive(t, older); a.Err != nil || a.Out.Code != locktable.Waiting || time.Since(start) != 3*time.Second {
			t.Errorf("code %d, error %v, after %v", a.Out.Code, a.Err, time.Since(start))
		}
		AssertPending(t, newer)
	})
}

// A place that is given up, or goes with its session, is told as lost.
func TestPlaceLostInASlice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		got := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
		start := time.Now()
		MustRelease(t, n, "db", "k")
		if a := Receive(t, got); a.Err != nil || a.Out.Code != locktable.Cancelled || time.Since(start) > 0 {
			t.Errorf("code %d, error %v, after %v", a.Out.Code, a.Err, time.Since(start))
		}
		slice(t, n, "k", time.Minute, locktable.KeySpent)
	})
}

// In a session, a slice may repeat the number of the first, or have one of its own.
func TestNumberedSlices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		id := Key("s")
		MustPropose(t, n, command.FromOpenSession(&command.OpenSession{Id: id, Ttl: int64(time.Hour)}), locktable.Opened)
		numbered := func(number uint64, want locktable.Code) locktable.Outcome {
			t.Helper()
			a := AcquireCmd("db", "k", time.Minute)
			a.Ttl, a.Session, a.Request = 0, id, number
			o, err := n.Acquire(t.Context(), a, kept(oneSlice))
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
			t.Errorf("token %d, then %d", token, again.Token)
		}
		AssertPending(t, later)
	})
}

// A node that stops sends its clients away. Their places stay, but for those whose keys nobody knows.
func TestSliceOnANodeThatStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		holdLong(t, n)
		got := StartAcquire(t.Context(), n, AcquireCmd("db", "k", time.Minute), kept(oneSlice))
		for key, poll := range map[string]time.Duration{"y": 0, "z": oneSlice} {
			go func() {
				if _, err := n.Acquire(t.Context(), AcquireCmd("db", key, time.Minute), node.Policy{NewKey: true, Poll: poll}); !errors.Is(err, node.ErrStopping) {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 3 {
			t.Errorf("%d places before", got)
		}
		n.StopWaiting()
		if a := Receive(t, got); !errors.Is(a.Err, node.ErrStopping) {
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
		synctest.Wait()
		if got := QueueLen(t, n, "db"); got != 1 {
			t.Errorf("%d places", got)
		}
	})
}

func TestClaimInSlices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		claim := func(key string, wait time.Duration, want locktable.Code) locktable.Outcome {
			t.Helper()
			c := ClaimCmd("t", key, wait)
			c.Ttl = int64(time.Hour)
			o, err := n.Acquire(t.Context(), c, kept(oneSlice))
			if err != nil || o.Code != want {
				t.Fatalf("code %d, error %v, want %d", o.Code, err, want)
			}
			return o
		}
		claim("a", 0, locktable.Granted)
		progress := "half"
		for range 2 {
			MustPropose(t, n, command.FromRenewTask(&command.RenewTask{Name: "t", Key: Key("a"), Progress: &progress}), locktable.Renewed)
			o := claim("b", time.Minute, locktable.Waiting)
			if o.Task == nil || o.Task.Status != locktable.TaskRunning || o.Task.Progress != progress || o.Position != 1 || keptBy(&o) < oneSlice {
				t.Errorf("task %+v, position %d, kept for %v", o.Task, o.Position, keptBy(&o))
			}
			progress += "!"
		}
		MustFinish(t, n, "t", "a", "result")
		if o := claim("b", time.Minute, locktable.NotClaimable); o.Task.Status != locktable.TaskDone || o.Task.Text != "result" {
			t.Errorf("task %+v", o.Task)
		}
	})
}

// A client goes from node to node, slice by slice, while the leader fails and comes back, and is before one who came later.
func TestSlicesOverACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		f := c.Followers()
		holdLong(t, old)
		slice(t, old, "k", -1, locktable.Waiting)
		later := sliceForEver(t, f[0], "x")
		slice(t, f[0], "k", -1, locktable.Waiting)

		// In a slice on the leader that fails: it hears of nothing any more, and says so.
		lost := StartAcquire(t.Context(), old, AcquireCmd("db", "k", -1), kept(oneSlice))
		time.Sleep(2 * time.Second) // virtual
		c.Isolate(c.Addrs[name], true)
		delete(c.Nodes, name)
		if a := Receive(t, lost); !errors.Is(a.Err, node.ErrUnknown) {
			t.Fatalf("code %d, error %v", a.Out.Code, a.Err)
		}
		if o := slice(t, f[1], "k", -1, locktable.Waiting); o.Position != 1 || o.Holder.Waiters != 2 {
			t.Errorf("position %d, %+v", o.Position, o.Holder)
		}

		// The old leader comes back; what it knew of the client does no harm.
		c.Isolate(c.Addrs[name], false)
		c.Nodes[name] = old
		slice(t, f[0], "k", -1, locktable.Waiting)
		if o := slice(t, old, "k", -1, locktable.Waiting); o.Position != 1 || o.Holder.Waiters != 2 {
			t.Errorf("position %d, %+v", o.Position, o.Holder)
		}
		MustRelease(t, f[1], "db", "h")
		time.Sleep(3 * time.Second) // virtual
		granted := slice(t, f[1], "k", -1, locktable.Granted)
		AssertPending(t, later)
		time.Sleep(10 * time.Second) // virtual
		if again := slice(t, f[0], "k", -1, locktable.Granted); again.Token != granted.Token {
			t.Errorf("token %d, then %d", granted.Token, again.Token)
		}
		MustRelease(t, old, "db", "k")
		if a := Receive(t, later); a.Err != nil || a.Out.Code != locktable.Granted || a.Out.Token != granted.Token+1 {
			t.Errorf("code %d, token %d, error %v", a.Out.Code, a.Out.Token, a.Err)
		}
	})
}

// sliceForEver waits on n with key until it is granted the lock db, slice by slice.
func sliceForEver(t *testing.T, n *Node, key string) <-chan Result {
	got := make(chan Result, 1)
	go func() {
		for {
			o, err := n.Acquire(t.Context(), AcquireCmd("db", key, -1), kept(oneSlice))
			if err != nil || o.Code != locktable.Waiting {
				got <- Result{Out: o, Err: err}
				return
			}
		}
	}()
	synctest.Wait()
	return got
}

// A late copy of an earlier request takes the place over, and the node that its client left by then has seen nobody come for the grace. But
// the client has been told since that it has time, and finds its grant.
func TestLateCopyTakesNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		left, now := c.Followers()[0], c.Followers()[1]
		holdLong(t, now)
		a := AcquireCmd("db", "k", time.Minute)
		a.Ttl = int64(time.Hour)
		sliceAt := func(n *Node) {
			if o, err := n.Acquire(t.Context(), a, kept(oneSlice)); err != nil || o.Code != locktable.Waiting {
				t.Fatalf("code %d, error %v", o.Code, err)
			}
		}
		sliceAt(left)
		late := proto.Clone(a).(*command.Acquire) // with its attachment, as it was forwarded
		time.Sleep(2 * time.Second)               // virtual
		sliceAt(now)
		if o, err := left.Propose(t.Context(), command.FromAcquire(late)); err != nil || o.Code != locktable.Waiting {
			t.Fatalf("code %d, error %v", o.Code, err)
		}
		MustRelease(t, now, "db", "h")
		later := StartWaiter(t.Context(), now, "x")
		time.Sleep(9 * time.Second) // virtual; what was left first has been over for 6 s
		AssertPending(t, later)
		MustAcquire(t, now, &command.Acquire{Name: "db", Key: a.GetKey(), Ttl: a.GetTtl()}, locktable.Granted)
		time.Sleep(45 * time.Second) // virtual
		AssertPending(t, later)
	})
}
