package client

import (
	"context"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// The client fails over from an endpoint that accepts connections and never responds, and then
// avoids it.
func TestSilentEndpointIsAvoided(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		asked := map[string]int{}
		b.net.set(func(host string, _ *http.Request) fault {
			asked[host]++
			return fault{blackHole: host == "a"}
		})
		c := b.client()
		start := time.Now()
		l := b.lock(c, "x", TTL(10*time.Second))
		if d := time.Since(start); d != DefaultTryTimeout+minPoll {
			t.Errorf("the acquire took an unexpected %v", d)
		}
		if left := l.Remaining(); left != 9400*time.Millisecond {
			t.Errorf("got %v remaining, want 9.4s: time on the silent endpoint must not count", left)
		}
		start = time.Now()
		other := b.lock(c, "y")
		if d := time.Since(start); d != 0 {
			t.Errorf("the next request took %v, want 0", d)
		}
		time.Sleep(20 * time.Second)
		if l.Err() != nil || other.Err() != nil {
			t.Error(l.Err(), other.Err())
		}
		if asked["a"] != 1 {
			t.Errorf("the silent endpoint got %d requests, want 1; all: %v", asked["a"], asked)
		}
		if err := l.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if err := other.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A waiter keeps its queue position when its endpoint stops responding.
func TestQueuePositionSurvivesSilentEndpoint(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		holder, waiter, last := b.client(), b.client(), b.client()
		l := b.lock(holder, "x")
		got := make(chan *Lease, 2)
		wait := func(c *Client) {
			w, err := c.Lock(context.Background(), "x")
			if err != nil {
				t.Error(err)
			}
			got <- w
		}
		go wait(waiter)
		time.Sleep(time.Second)
		go wait(last)
		time.Sleep(time.Second)
		b.net.set(func(host string, req *http.Request) fault { return fault{muted: host == "a", blackHole: host == "a"} })
		time.Sleep(time.Minute)
		if err := l.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		first := <-got
		if first.client != waiter {
			t.Error("the first waiter lost its queue position")
		}
		_ = first.Unlock(t.Context())
		_ = (<-got).Unlock(t.Context())
	})
}

// During an outage, a call without a wait fails immediately, a bounded wait fails at its end, and
// an unbounded one fails after the retry timeout.
func TestOutageIsBoundedByWaitOrRetryTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(string, *http.Request) fault { return fault{refused: true} })
		c := b.client(WithRetryTimeout(5 * time.Second))
		for _, tt := range []struct {
			least, most time.Duration
			options     []LockOption
		}{
			{0, 0, []LockOption{Wait(0)}},
			{1500 * time.Millisecond, 2 * time.Second, []LockOption{Wait(2 * time.Second)}},
			{5 * time.Second, 6 * time.Second, nil},
			{0, 0, []LockOption{Wait(0)}}, // even though all endpoints are in backoff
		} {
			start := time.Now()
			_, err := c.Lock(t.Context(), "x", tt.options...)
			wantErr(t, err, ErrUnavailable)
			wantNot(t, err, ErrUnknown, context.DeadlineExceeded)
			if d := time.Since(start); d < tt.least || d > tt.most {
				t.Errorf("retried for %v, want %v to %v", d, tt.least, tt.most)
			}
		}
	})
}

// Silent endpoints extend a bounded wait by at most a second, and leave time to try the others.
func TestSilentEndpointsDoNotExtendBoundedWait(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		silence := func(hosts string) {
			b.net.set(func(host string, req *http.Request) fault {
				return fault{blackHole: req.Method == http.MethodPost && strings.Contains(hosts, host)}
			})
		}
		silence("abc")
		for wait, most := range map[time.Duration]time.Duration{0: DefaultTryTimeout, 2 * time.Second: DefaultTryTimeout, 10 * time.Second: 11 * time.Second} {
			start := time.Now()
			_, err := b.client().Lock(t.Context(), "x", Wait(wait))
			wantErr(t, err, ErrUnknown)
			if d := time.Since(start); d != most {
				t.Errorf("a wait of %v took %v", wait, d)
			}
		}
		silence("ab")
		start := time.Now()
		l := b.lock(b.client(), "x", Wait(0))
		if d := time.Since(start); d >= DefaultTryTimeout {
			t.Errorf("two silent endpoints took %v", d)
		}
		_ = l.Unlock(t.Context())
	})
}

// A try survives a leader election, because the server is reachable.
func TestTryLockSurvivesElection(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		no, start := problemResponse(503, "unavailable"), time.Now()
		b.net.set(func(string, *http.Request) fault {
			if time.Since(start) < 1500*time.Millisecond {
				return fault{response: &no}
			}
			return fault{}
		})
		l, err := b.client().TryLock(t.Context(), "x")
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Unlock(t.Context())
	})
}

func TestRetryAfterIsHonoured(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		no := problemResponse(503, "unavailable")
		start := time.Now()
		tries := 0
		b.net.set(func(string, *http.Request) fault {
			if time.Since(start) < 4*time.Second {
				tries++
				return fault{response: &no}
			}
			return fault{}
		})
		l := b.lock(b.client(), "x")
		if d := time.Since(start); d > 6*time.Second {
			t.Errorf("the acquire took an unexpected %v", d)
		}
		if tries > 4*3+3 { // Retry-After is 1 s, and there are three endpoints
			t.Errorf("got %d attempts in 4 s, want at most 15", tries)
		}
		_ = l.Unlock(t.Context())
	})
}

// If every response to an acquire is lost, the client releases the lock that it may have been
// granted.
func TestUndeliveredGrantIsReleased(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		down := true
		b.net.set(func(_ string, req *http.Request) fault { return fault{lost: down && req.Method == http.MethodPost} })
		_, err := b.client().TryLock(t.Context(), "x", TTL(time.Hour))
		wantErr(t, err, ErrUnknown)
		wantNot(t, err, ErrUnavailable, ErrHeld)
		time.Sleep(releaseTimeout)
		if b.server.holder("x") != 0 {
			t.Error("the undelivered grant was not released")
		}
	})
}

// Retries are idempotent across endpoints, and duplicated requests are harmless.
func TestLostResponsesAndDuplicatesAreHarmless(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		requests := 0
		b.net.set(func(_ string, req *http.Request) fault {
			requests++
			return fault{lost: requests <= 2, again: 5 * time.Second}
		})
		c := b.client()
		l := b.lock(c, "x", TTL(20*time.Second))
		if l.Token() != 1 {
			t.Errorf("got token %d after lost responses, want 1", l.Token())
		}
		time.Sleep(time.Minute)
		if err := l.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if b.server.holder("x") != 0 {
			t.Error("a duplicate of the acquire took the lock")
		}
		if l = b.lock(c, "x"); l.Token() != 2 {
			t.Errorf("got token %d, want 2: the lock was granted in between", l.Token())
		}
		_ = l.Unlock(t.Context())
	})
}

// However late the responses are, a lease is never valid after the server has expired it.
func TestLateResponsesNeverExtendValidity(t *testing.T) {
	const ttl = 10 * time.Second
	for _, tc := range []struct {
		latency   time.Duration
		wantLease bool
	}{
		{time.Second, true},
		{3 * time.Second, true},
		{4 * time.Second, true},
		{5 * time.Second, false},
		{9 * time.Second, false},
		{9800 * time.Millisecond, false},
		{12 * time.Second, false},
	} {
		t.Run(tc.latency.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.mayExpire = true
				b.server.rate = 1.0099
				c, other := b.client(WithTryTimeout(15*time.Second)), b.clientOf([]string{"http://z"})
				outage := time.Now().Add(25 * time.Second)
				b.net.set(func(host string, _ *http.Request) fault {
					if host == "z" {
						return fault{}
					}
					return fault{responseLatency: tc.latency, blackHole: time.Now().After(outage)}
				})

				var competitor sync.WaitGroup
				defer competitor.Wait()
				competitor.Go(func() { // it acquires the lock as soon as it is free
					time.Sleep(ttl / 2)
					won, err := other.Lock(t.Context(), "x", Wait(5*time.Minute))
					if err == nil {
						err = won.Unlock(t.Context())
					}
					wantErr(t, err, nil)
				})

				l, err := c.Lock(t.Context(), "x", TTL(ttl), Wait(5*time.Minute))
				if (err == nil) != tc.wantLease {
					t.Fatalf("got the error %v, want a lease: %v", err, tc.wantLease)
				}
				if err != nil {
					return
				}

				for ; l.Err() == nil; time.Sleep(10 * time.Millisecond) {
					if held := b.server.holder("x"); held != l.Token() {
						t.Fatalf("token %d is valid for another %v, but the server's holder has token %d", l.Token(), l.Remaining(), held)
					}
				}
				wantErr(t, l.Err(), ErrLost)
			})
		})
	}
}

// Mutual exclusion (S2): under random faults, at most one client has a valid lease at any time, and
// the server agrees with it.
func TestMutualExclusionUnderRandomFaults(t *testing.T) {
	for seed := range uint64(12) {
		inBubble(t, func(t *testing.T, b *fixture) { overlaps(t, b, seed) })
		if t.Failed() {
			t.Fatalf("with seed %d", seed)
		}
	}
}

func overlaps(t *testing.T, b *fixture, seed uint64) {
	b.mayExpire = true
	rnd := rand.New(rand.NewPCG(seed, 1))
	b.server.rate = 0.991 + 0.018*rnd.Float64()
	faultRate := rnd.Float64() * 0.5
	pauses := make([]*rand.Rand, 4)
	for i := range pauses {
		pauses[i] = rand.New(rand.NewPCG(seed, rnd.Uint64()))
	}
	downUntil := map[string]time.Time{}
	b.net.set(func(host string, _ *http.Request) fault {
		if rnd.Float64() < 0.01 { // an outage of all endpoints
			until := time.Now().Add(time.Duration(rnd.Int64N(int64(15 * time.Second))))
			downUntil["a"], downUntil["b"], downUntil["c"] = until, until, until
		}
		if rnd.Float64() < 0.02 {
			downUntil[host] = time.Now().Add(time.Duration(rnd.Int64N(int64(15 * time.Second))))
		}
		f := fault{
			latency: time.Duration(rnd.Int64N(int64(20 * time.Millisecond))), responseLatency: time.Duration(rnd.Int64N(int64(20 * time.Millisecond))),
			blackHole: time.Now().Before(downUntil[host]),
		}
		if rnd.Float64() > faultRate {
			return f
		}
		switch rnd.IntN(6) {
		case 0:
			f.refused = true
		case 1:
			f.lost = true
		case 2:
			f.muted = true
		case 3:
			f.responseLatency += time.Duration(rnd.Int64N(int64(6 * time.Second)))
		case 4:
			f.latency += time.Duration(rnd.Int64N(int64(6 * time.Second)))
		case 5:
			f.again = time.Duration(rnd.Int64N(int64(20 * time.Second)))
		}
		return f
	})
	j := &checker{t: t, server: b.server, clients: newGroup()}
	until := time.Now().Add(5 * time.Minute)
	for _, pause := range pauses {
		c := b.client(WithRetryTimeout(30 * time.Second))
		j.clients.spawn(func() {
			for time.Now().Before(until) {
				j.work(c, pause)
			}
		})
	}
	j.clients.wait()
	if j.grants < 5 {
		t.Errorf("got only %d grants, too few to prove anything", j.grants)
	}
}

// checker verifies mutual exclusion among the clients.
type checker struct {
	t       *testing.T
	server  *fakeServer
	clients *group
	inside  *Lease // the current holder; guarded by clients.mu
	grants  int    // guarded by clients.mu
	newest  uint64 // guarded by clients.mu
}

// work acquires the lock and holds it for a random time, or until the lease is lost.
func (j *checker) work(c *Client, rnd *rand.Rand) {
	l, err := c.Lock(context.Background(), "x", TTL(5*time.Second), Wait(time.Minute))
	if err != nil {
		return
	}
	j.enter(l)
	done := time.After(time.Duration(rnd.Int64N(int64(20 * time.Second))))
	for over := false; !over; {
		j.mustHold(l)
		select {
		case <-done:
			over = true
		case <-l.Context().Done():
			over = true
		case <-time.After(100 * time.Millisecond):
		}
	}
	j.leave(l)
	_ = l.Unlock(context.Background())
}

func (j *checker) enter(l *Lease) {
	j.clients.mu.Lock()
	defer j.clients.mu.Unlock()
	if j.inside != nil && j.inside.Err() == nil {
		j.t.Errorf("%v was granted while %v is valid for another %v", l, j.inside, j.inside.Remaining())
	}
	if l.Token() <= j.newest {
		j.t.Errorf("token %d after %d", l.Token(), j.newest)
	}
	j.inside, j.newest = l, l.Token()
	j.grants++
}

func (j *checker) leave(l *Lease) {
	j.clients.mu.Lock()
	defer j.clients.mu.Unlock()
	if j.inside == l {
		j.inside = nil
	}
}

func (j *checker) mustHold(l *Lease) {
	if l.Err() != nil {
		return
	}
	if held := j.server.holder("x"); held != l.Token() {
		j.t.Errorf("%v is valid for another %v, but the server's holder has token %d", l, l.Remaining(), held)
	}
}

// A lease survives as long as one endpoint responds to renewals.
func TestRenewalsFailOver(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(host string, req *http.Request) fault {
			return fault{blackHole: host != "b" && strings.HasSuffix(req.URL.Path, "/renew")}
		})
		l := b.lock(b.client(), "x", TTL(3*time.Second))
		time.Sleep(10 * time.Minute)
		if l.Err() != nil {
			t.Error(l.Err())
		}
		_ = l.Unlock(t.Context())
	})
}

// A lease survives a single endpoint on which most requests hang.
func TestRenewalsSurviveHangingRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		n := 0
		b.net.set(func(string, *http.Request) fault {
			n++
			return fault{blackHole: n%3 != 0}
		})
		l := b.lock(b.clientOf([]string{"http://a"}), "x", TTL(5*time.Second))
		time.Sleep(10 * time.Minute)
		if l.Err() != nil {
			t.Error(l.Err())
		}
		_ = l.Unlock(t.Context())
	})
}
