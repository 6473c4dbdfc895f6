package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/throttle"
)

// busyNetwork marks every response as busy.
type busyNetwork struct{ *fakeNetwork }

func (n busyNetwork) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := n.fakeNetwork.RoundTrip(req)
	if err == nil {
		resp.Header.Set("Server-Busy", "cpu")
	}
	return resp, err
}

// busyClient returns a client that holds the lock "held", whose frequent renewals keep telling it
// that the server is busy.
func (b *fixture) busyClient(options ...Option) (*Client, *Lease) {
	c := b.client(append(options, WithHTTPClient(&http.Client{Transport: busyNetwork{b.net}}))...)
	return c, b.lock(c, "held", TTL(time.Second))
}

// fillWindow takes all places in the window of c, until the caller frees them.
func (b *fixture) fillWindow(c *Client) (free func()) {
	const places = 100
	for range places {
		c.window.Occupy()
	}

	return func() {
		for range places {
			c.window.Vacate()
		}
	}
}

// congestedClient returns a client for which the cluster is busy for two seconds.
func (b *fixture) congestedClient() *Client {
	c := b.client()
	c.window.NoteBusy()
	return c
}

// injectAt applies a fault to the requests whose path starts with prefix, and counts them.
func (b *fixture) injectAt(prefix string, injected fault) *atomic.Int32 {
	var requests atomic.Int32
	b.net.set(func(_ string, req *http.Request) fault {
		if !strings.HasPrefix(req.URL.Path, prefix) {
			return fault{}
		}
		requests.Add(1)
		return injected
	})
	return &requests
}

func wantTimeSince(t *testing.T, start time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(start); got != want {
		t.Errorf("it took %v, want %v", got, want)
	}
}

func TestThrottlingLimitsABurst(t *testing.T) {
	for name, test := range map[string]struct {
		isBusy bool
		sent   int32
	}{
		"at a busy server":    {true, 2},
		"at a distant server": {false, 40},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c := b.client()
				if test.isBusy {
					c.window.NoteBusy()
				}
				sent := b.injectAt("/v1/locks/x", fault{latency: 400 * time.Millisecond})
				wantSent := func(want int32) {
					t.Helper()
					synctest.Wait()
					if got := sent.Load(); got != want {
						t.Errorf("%d acquires are in flight, want %d", got, want)
					}
				}

				var burst sync.WaitGroup
				for i := range 40 {
					burst.Go(func() {
						if _, err := c.Lock(t.Context(), fmt.Sprint("x", i)); err != nil {
							t.Error(err)
						}
					})
				}
				wantSent(2)
				time.Sleep(300 * time.Millisecond)
				wantSent(test.sent)
				burst.Wait()
			})
		})
	}
}

func TestSlowReleasesHoldBackAcquires(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.congestedClient()
		leases := []*Lease{b.lock(c, "slow1"), b.lock(c, "slow2")}
		b.injectAt("/v1/locks/slow", fault{latency: 500 * time.Millisecond})
		for _, lease := range leases {
			go func() { _ = lease.Unlock(t.Context()) }()
		}
		synctest.Wait()

		start := time.Now()
		b.lock(c, "x")
		wantTimeSince(t, start, 500*time.Millisecond)
	})
}

// closeCounter counts how often the client replaces its connections.
type closeCounter struct {
	*fakeNetwork
	closes atomic.Int32
}

func (n *closeCounter) CloseIdleConnections() { n.closes.Add(1) }

func TestTimeoutAtABusyClusterClosesNoConnection(t *testing.T) {
	for _, isBusy := range []bool{false, true} {
		inBubble(t, func(t *testing.T, b *fixture) {
			network := &closeCounter{fakeNetwork: b.net}
			c := b.client(WithHTTPClient(&http.Client{Transport: network}))
			b.net.set(func(host string, _ *http.Request) fault { return fault{blackHole: host == "a"} })
			if isBusy {
				c.window.NoteBusy()
			}

			if _, err := c.TryLock(t.Context(), "x"); err != nil {
				t.Fatal(err)
			}
			if closed := network.closes.Load() > 0; closed == isBusy {
				t.Errorf("busy: %v, connections were closed: %v", isBusy, closed)
			}
		})
	}
}

func TestThrottlingKeepsTimeLimits(t *testing.T) {
	const ms = time.Millisecond
	try := func(ctx context.Context, c *Client) (*Lease, error) { return c.TryLock(ctx, "x") }
	lock := func(ctx context.Context, c *Client) (*Lease, error) { return c.Lock(ctx, "x") }
	wait := func(ctx context.Context, c *Client) (*Lease, error) { return c.Lock(ctx, "x", Wait(4*time.Second)) }
	deadline := func(ctx context.Context, c *Client) (*Lease, error) {
		ctx, cancel := context.WithTimeout(ctx, 1500*ms)
		defer cancel()
		return c.Lock(ctx, "x")
	}
	defaults := func(*config) error { return nil }

	for name, test := range map[string]struct {
		acquire  func(context.Context, *Client) (*Lease, error)
		option   Option
		heldBack time.Duration
	}{
		"TryLock":                              {try, defaults, 2 * time.Second},
		"TryLock with a short try timeout":     {try, WithTryTimeout(1200 * ms), 800 * ms},
		"TryLock with a retry timeout":         {try, WithRetryTimeout(10 * time.Second), 9 * time.Second},
		"TryLock with a default retry timeout": {try, WithDefaultRetryTimeout(900 * ms), 600 * ms},
		"Lock":                                 {lock, defaults, DefaultPatience - time.Second},
		"Lock with a retry timeout":            {lock, WithRetryTimeout(4 * time.Second), 3 * time.Second},
		"Lock with a wait":                     {wait, WithRetryTimeout(-1), 4 * time.Second},
		"Lock with a deadline":                 {deadline, defaults, time.Second},
	} {
		t.Run(name+" fails unsent", func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c, _ := b.busyClient(test.option)
				sent := b.injectAt("/v1/locks/x", fault{})
				b.fillWindow(c)

				start := time.Now()
				_, err := test.acquire(t.Context(), c)
				wantErr(t, err, ErrUnavailable, throttle.ErrHeldBack)
				wantTimeSince(t, start, test.heldBack)

				synctest.Wait()
				if got := sent.Load(); got != 0 {
					t.Errorf("%d requests were sent", got)
				}
			})
		})

		t.Run(name+" is admitted at the last moment", func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.injectAt("/v1/locks/x", fault{blackHole: true})
				timeToFail := func(c *Client) time.Duration {
					start := time.Now()
					_, err := test.acquire(t.Context(), c)
					wantErr(t, err, ErrUnknown)
					return time.Since(start)
				}
				usual := timeToFail(b.client(test.option))

				c, _ := b.busyClient(test.option)
				time.AfterFunc(test.heldBack-10*ms, b.fillWindow(c))
				if got := timeToFail(c); got > usual {
					t.Errorf("it took %v, but only %v with an empty window", got, usual)
				}
			})
		})
	}
}

func TestThrottlingEndsAHeldBackAcquireAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		end  func(context.CancelFunc, *Session)
		want error
	}{
		"with its context": {func(cancel context.CancelFunc, _ *Session) { cancel() }, context.Canceled},
		"with its session": {func(_ context.CancelFunc, s *Session) { _ = s.End(context.Background()) }, ErrReleased},
		"with its client":  {func(_ context.CancelFunc, s *Session) { _ = s.client.Close() }, ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c, _ := b.busyClient()
				b.fillWindow(c)
				b.injectAt("/v1/sessions", fault{response: sessionResponse(time.Hour)})
				session, err := c.Open(t.Context())
				if err != nil {
					t.Fatal(err)
				}

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				start := time.Now()
				time.AfterFunc(2*time.Second, func() { test.end(cancel, session) })

				_, err = session.Lock(ctx, "x")
				wantErr(t, err, test.want)
				wantNot(t, err, ErrUnavailable, ErrUnknown)
				wantTimeSince(t, start, 2*time.Second)
			})
		})
	}
}

// Each place that is never freed would hold back the client's acquires in every later overload.
func TestAcquireFreesAPlaceThatItGetsAfterTheEndOfItsSession(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c, suspend := b.suspendableClient()
		b.injectAt("/v1/sessions", fault{response: sessionResponse(time.Minute)})
		session, err := c.Open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		c.window.NoteBusy()
		free := b.fillWindow(c)
		time.AfterFunc(time.Millisecond, func() {
			suspend(time.Hour)
			free()
		})

		_, err = session.Lock(t.Context(), "x")

		wantErr(t, err, ErrLost)
		if !c.window.TryEnter() || c.window.IsFull() {
			t.Error("one of the window's two places is still taken")
		}
	})
}

func TestThrottlingSparesOtherRequests(t *testing.T) {
	for name, send := range map[string]func(*fixture, *Client, *Lease){
		"a release":    func(b *fixture, _ *Client, held *Lease) { _ = held.Unlock(b.t.Context()) },
		"a candidate":  func(b *fixture, c *Client, _ *Lease) { b.lock(c, "x", Candidate()) },
		"a head start": func(b *fixture, c *Client, _ *Lease) { b.lock(c, "x", HeadStart(time.Second)) },
		"a task claim": func(b *fixture, c *Client, _ *Lease) { _, _, _ = c.Claim(b.t.Context(), "x") },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c, held := b.busyClient()
				b.fillWindow(c)
				sent := b.injectAt("/", fault{})

				start := time.Now()
				send(b, c, held)
				wantTimeSince(t, start, 0)
				if sent.Load() == 0 {
					t.Error("no request was sent")
				}
			})
		})
	}
}

func TestThrottlingSparesHoldersAndQueuedWaiters(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c, held := b.busyClient()
		start := time.Now()
		time.AfterFunc(time.Minute, func() { _ = held.Unlock(t.Context()) })

		b.lock(c, "held", OnPlace(func(Place) { b.fillWindow(c) }))
		wantTimeSince(t, start, time.Minute)
	})
}

func TestThrottlingLetsAFreeLockPassStuckAcquires(t *testing.T) {
	for name, stuckAt := range map[string]string{"a held lock": "held", "a full queue": "full"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c, _ := b.busyClient()
				b.injectAt("/v1/locks/full", fault{response: new(problemResponse(429, "too_many_waiters"))})
				for range 200 {
					go func() { _, _ = c.Lock(t.Context(), stuckAt) }()
				}
				synctest.Wait()

				if _, err := c.TryLock(t.Context(), "free"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestWaitersDoNotDelayAFreeLock(t *testing.T) {
	for _, waiters := range []int{1, 2, 20} {
		inBubble(t, func(t *testing.T, b *fixture) {
			c := b.client()
			b.lock(c, "held")
			for range waiters {
				go func() { _, _ = c.Lock(t.Context(), "held") }()
			}
			synctest.Wait()

			start := time.Now()
			b.lock(c, "free")
			if took := time.Since(start); took > 10*time.Millisecond {
				t.Errorf("behind %d waiters, the free lock took %v", waiters, took)
			}
		})
	}
}

func TestTurnAtAContendedLockTakesOneRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		const workers, turns = 10, 15
		c := b.client()
		var all sync.WaitGroup
		for range workers {
			all.Go(func() {
				for range turns {
					lease := b.lock(c, "x")
					time.Sleep(10 * time.Millisecond)
					_ = lease.Unlock(t.Context())
				}
			})
		}
		all.Wait()

		if got, most := b.server.count("POST /v1/locks/x"), workers*(turns+2); got > most {
			t.Errorf("%d turns took %d requests, want at most %d", workers*turns, got, most)
		}
	})
}

func TestThrottlingDelaysTheRetryOfAnAcquire(t *testing.T) {
	for name, test := range map[string]struct {
		respondsToOthers bool
		want             time.Duration
	}{
		"a silent leader": {false, DefaultTryTimeout / 3},
		"a slow leader":   {true, 2 * DefaultTryTimeout / 3},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c := b.congestedClient()
				time.AfterFunc(time.Second/2, c.window.NoteBusy)
				if test.respondsToOthers {
					b.lock(c, "renewed", TTL(2*time.Second))
				}
				c.balancer.leader.Store(c.balancer.endpoints[0])
				b.net.set(func(host string, req *http.Request) fault {
					return fault{blackHole: host == "a" && req.URL.Path == "/v1/locks/x"}
				})
				time.AfterFunc(leaderTimeout+time.Millisecond, func() {
					if c.balancer.leader.Load() != nil {
						t.Error("new requests still prefer the leader")
					}
				})

				start := time.Now()
				b.lock(c, "x")
				wantTimeSince(t, start, test.want)
			})
		})
	}
}

func TestThrottlingLeavesTimeForAnotherNode(t *testing.T) {
	for name, option := range map[string]Option{
		"a short retry timeout": WithRetryTimeout(900 * time.Millisecond),
		"a long try timeout":    WithTryTimeout(time.Minute),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.net.set(func(host string, _ *http.Request) fault { return fault{blackHole: host == "a"} })
				c := b.client(option)
				preferBusyLeader := func() {
					c.window.NoteBusy()
					c.balancer.leader.Store(c.balancer.endpoints[0])
				}

				preferBusyLeader()
				lease, err := c.TryLock(t.Context(), "x")
				if err != nil {
					t.Fatal(err)
				}

				preferBusyLeader()
				if err := lease.Unlock(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestThrottlingDoesNotDelayTheRetryOfARenewal(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		lease := b.lock(b.congestedClient(), "x", TTL(time.Second))
		b.net.set(func(host string, _ *http.Request) fault { return fault{blackHole: host == "a"} })

		time.Sleep(2 * time.Second)
		if err := lease.Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestThrottlingPostponesTheSearchForTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.congestedClient()
		searches := func() bool {
			c.sawFollower(c.balancer.endpoints[0], &request{method: http.MethodPost})
			synctest.Wait()
			return b.server.count("GET /v1/cluster/id") > 0
		}

		if searches() {
			t.Error("a congested client searches for the leader")
		}
		time.Sleep(2 * time.Second)
		if !searches() {
			t.Error("the client does not search after the congestion")
		}
	})
}
