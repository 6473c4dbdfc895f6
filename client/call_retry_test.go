package client

import (
	"context"
	"errors"
	"math"
	"net/http"
	"testing"
	"time"
)

// A queued waiter meets an outage of the given length, after which the lock is free.
func TestWaiterOutlastsOutageForOneTTL(t *testing.T) {
	page, unauthorized := &fakeResponse{404, "page not found"}, new(problemResponse(401, "unauthorized"))
	const minute = time.Minute
	for _, tc := range []struct {
		name    string
		client  []Option
		lock    []LockOption
		fault   fault
		outage  time.Duration
		wantErr error
		endsAt  time.Duration // after the start of the outage, if the wait fails
	}{
		{name: "refused within the TTL", fault: fault{refused: true}, outage: 55 * time.Second},
		{name: "page within the TTL", fault: fault{response: page}, outage: 55 * time.Second},
		{name: "rotation within the TTL", fault: fault{response: unauthorized}, outage: 55 * time.Second},
		{name: "page beyond the TTL", fault: fault{response: page}, outage: time.Hour, wantErr: ErrUnavailable, endsAt: minute},
		{name: "revocation", fault: fault{response: unauthorized}, outage: time.Hour, wantErr: ErrRefused, endsAt: minute},
		{name: "short TTL", lock: []LockOption{TTL(3 * time.Second)}, fault: fault{response: page}, outage: 12 * time.Second},
		{name: "candidate", lock: []LockOption{Candidate()}, fault: fault{response: page}, outage: time.Hour},
		{
			name: "revoked candidate", lock: []LockOption{Candidate()},
			fault: fault{response: unauthorized}, outage: time.Hour, wantErr: ErrRefused, endsAt: minute,
		},
		{name: "other default", client: []Option{WithDefaultRetryTimeout(time.Second)}, fault: fault{response: page}, outage: 55 * time.Second},
		{
			name: "explicit retry timeout", client: []Option{WithRetryTimeout(20 * time.Second)}, lock: []LockOption{Candidate()},
			fault: fault{response: page}, outage: time.Hour, wantErr: ErrUnavailable, endsAt: 20 * time.Second,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.mayExpire = true
				// The holder's lease expires during the outage.
				holder := b.client()
				b.lock(holder, "x", TTL(20*time.Second))
				_ = holder.Close()
				start := time.Now().Add(10 * time.Second)
				b.net.set(func(string, *http.Request) fault {
					if since := time.Since(start); since >= 0 && since < tc.outage {
						return tc.fault
					}
					return fault{}
				})
				_, err := b.client(tc.client...).Lock(t.Context(), "x", append([]LockOption{TTL(minute)}, tc.lock...)...)
				if tc.wantErr == nil {
					if err != nil {
						t.Fatal(err)
					}
					return
				}
				wantErr(t, err, tc.wantErr)
				wantNot(t, err, map[error]error{ErrRefused: ErrUnavailable, ErrUnavailable: ErrRefused}[tc.wantErr])
				// The poll in progress and the one that fails add up to two poll intervals.
				if took := time.Since(start); took < tc.endsAt || took > tc.endsAt+2*maxPoll {
					t.Errorf("the wait ended after %v, want about %v", took, tc.endsAt)
				}
			})
		})
	}
}

// The server works throughout, but no long poll gets to its end, as in a series of restarts.
func TestWaiterOutlastsInterruptedPolls(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		held := b.lock(b.client(), "x")
		interrupt := roundTripFunc(func(req *http.Request) (*http.Response, error) {
			ctx, cancel := context.WithTimeout(req.Context(), minPoll/2)
			defer cancel()
			return b.net.RoundTrip(req.WithContext(ctx))
		})
		const heldFor = 10 * DefaultTTL
		start := time.Now()
		time.AfterFunc(heldFor, func() { _ = held.Unlock(t.Context()) })
		b.lock(b.client(WithHTTPClient(&http.Client{Transport: interrupt})), "x")
		if took := time.Since(start); took < heldFor || took > heldFor+maxPoll {
			t.Errorf("the wait ended after %v, want about %v", took, heldFor)
		}
	})
}

// The command line sets both timeouts to the same value if it has one address.
func TestSilentConnectionIsReplacedWithinTheRetryTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		start := time.Now()
		b.net.set(func(string, *http.Request) fault { return fault{blackHole: time.Since(start) == 0} })
		b.lock(b.clientOf([]string{"http://a"}, WithTryTimeout(10*time.Second), WithRetryTimeout(10*time.Second)), "x")
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestReleaseReportsRevokedCredential(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		l := b.lock(b.client(), "x")
		b.net.set(func(string, *http.Request) fault { return fault{response: new(problemResponse(401, "unauthorized"))} })
		err := l.Unlock(t.Context())
		wantErr(t, err, ErrRefused)
		wantNot(t, err, ErrUnknown)
	})
}

// Observe reads the leader after each event, and that read must be as persistent as the watch.
func TestObserveOutlastsRejectedRead(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		s := &script{streams: []stream{
			{silent: true},
			{status: 404, text: "404 page not found"},
			{status: 401, text: `{"code":"unauthorized"}`},
			{text: `{"held":true,"holders":[{"token":7}]}`},
		}}
		for leader, err := range b.client(WithHTTPClient(&http.Client{Transport: s})).Observe(t.Context(), "x") {
			if err != nil || leader.Token != 7 {
				t.Errorf("got %v, %v, want the leader with the fencing token 7", leader, err)
			}
			break
		}
	})
}

func TestOversizedRequestIsNotRetried(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		b.lock(c, "x")
		b.net.set(func(string, *http.Request) fault { return fault{response: &fakeResponse{413, "too large"}} })
		start := time.Now()
		_, err := c.Lock(t.Context(), "y")
		if wantErr(t, err, ErrRefused); time.Since(start) != 0 {
			t.Errorf("took %v", time.Since(start))
		}
	})
}

// A proxy's maintenance page often asks for a delay that is longer than a queue position is kept.
func TestLongRetryAfterCostsNoQueuePosition(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		first := b.lock(b.client(), "x")
		start := time.Now()
		proxy := roundTripFunc(func(req *http.Request) (*http.Response, error) {
			if since := time.Since(start); since < 2*time.Second || since > 4*time.Second {
				return b.net.RoundTrip(req)
			}
			page := (&fakeResponse{503, "maintenance"}).response()
			page.Header.Set("Retry-After", "120")
			return page, nil
		})
		time.AfterFunc(20*time.Second, func() {
			if n := b.server.waiters("x"); n != 1 {
				t.Errorf("got %d waiters after the outage, want 1", n)
			}
			_ = first.Unlock(t.Context())
		})
		b.lock(b.clientOf([]string{"http://a"}, WithHTTPClient(&http.Client{Transport: proxy})), "x")
	})
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// A quota rejects a request before it has any effect. It may never fit, so even a candidate gives up.
func TestExceededQuotaEndsWithoutEffect(t *testing.T) {
	for _, code := range []string{"share_used", "too_fast"} {
		inBubble(t, func(t *testing.T, b *fixture) {
			b.net.set(func(string, *http.Request) fault { return fault{response: new(problemResponse(429, code))} })
			_, err := b.client().Campaign(t.Context(), "x", "")
			wantErr(t, err, ErrUnavailable)
			wantNot(t, err, ErrUnknown, ErrRefused)
		})
	}
}

func TestRejectedRequestDoesNotDelayOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(_ string, req *http.Request) fault {
			if req.URL.Path == "/v1/locks/crowded" {
				return fault{response: new(problemResponse(429, "too_many_waiters"))}
			}
			return fault{}
		})
		c := b.clientOf([]string{"http://a"})
		go func() { _, _ = c.Lock(t.Context(), "crowded") }()
		time.Sleep(5 * time.Second)
		start := time.Now()
		if err := b.lock(c, "x").Unlock(t.Context()); err != nil || time.Since(start) != 0 {
			t.Errorf("got %v after %v, want no error and no delay", err, time.Since(start))
		}
	})
}

// The retries that replace a silent connection must not cancel a response that is only slow.
func TestSlowResponseCountsWithinTheTryTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(string, *http.Request) fault { return fault{responseLatency: 9 * time.Second} })
		b.lock(b.clientOf([]string{"http://a"}, WithTryTimeout(10*time.Second), WithRetryTimeout(10*time.Second)), "x", Wait(0))
	})
}

func TestLongestRetryTimeoutDoesNotOverflow(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		start := time.Now()
		b.net.set(func(string, *http.Request) fault { return fault{refused: time.Since(start) < time.Minute} })
		c := b.client(WithRetryTimeout(math.MaxInt64))
		b.lock(c, "x")
		start = time.Now()
		for _, err := range c.Watch(t.Context()) {
			wantErr(t, err, ErrRefused) // the fake server is back, but has no events
		}
	})
}

// In each partition, the candidate is elected without learning of it, and its term expires.
// In each partition, the candidate is granted the lock without learning of it, and that lease expires.
func TestCandidateOutlastsRepeatedPartitions(t *testing.T) {
	const partitions = 2 * maxRestarts
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		rival := b.clientOf([]string{"http://z"})
		leader := b.lock(rival, "x")
		candidate := b.client()
		elected := make(chan error, 1)
		go func() {
			_, err := candidate.Campaign(t.Context(), "x", "")
			elected <- err
		}()

		for i := range partitions {
			time.Sleep(10 * time.Second)
			b.net.set(func(host string, _ *http.Request) fault { return fault{refused: host != "z"} })
			time.Sleep(maxPoll)
			wantErr(t, leader.Unlock(t.Context()), nil)
			leader = b.lock(rival, "x")
			b.net.set(nil)

			if len(elected) > 0 {
				t.Fatalf("the campaign ended during partition %d: %v", i+1, <-elected)
			}
		}

		wantErr(t, leader.Unlock(t.Context()), nil)
		wantErr(t, <-elected, nil)
		if got := b.server.expired(); got != partitions {
			t.Errorf("the candidate has missed %d grants, want %d", got, partitions)
		}
	})
}

// One lock of the session is missing from its listing, and the request that asks why keeps failing.
func TestSessionOutlastsFailingProbe(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		b.net.set(func(_ string, req *http.Request) fault {
			switch {
			case req.URL.Path == "/v1/locks/x/renew":
				return fault{response: new(problemResponse(403, "forbidden"))}
			case isAboutSession(req):
				return fault{response: sessionResponse(30 * time.Second)}
			}
			return fault{}
		})
		s, err := b.client().Open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Lock(t.Context(), "x"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if err := s.Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestRejectedSessionLeavesNothingToEnd(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(_ string, req *http.Request) fault {
			if req.Method != http.MethodPost {
				t.Errorf("unexpected %s request", req.Method)
			}
			return fault{response: new(problemResponse(401, "unauthorized"))}
		})
		_, err := b.client().Open(t.Context())
		wantErr(t, err, ErrRefused)
	})
}

// Caddy responds like this to a request that matches none of its routes.
func TestEmptyPageIsNoEventStream(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		proxy := roundTripFunc(func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: 200, Header: http.Header{"Content-Length": {"0"}}, Body: http.NoBody}, nil
		})
		for event, err := range b.client(WithHTTPClient(&http.Client{Transport: proxy})).Watch(t.Context()) {
			if !errors.Is(err, ErrUnavailable) {
				t.Fatalf("got the event %q and the error %v, want only ErrUnavailable", event.Kind, err)
			}
		}
	})
}

// The credential is rotated, and the cluster fails before it has responded to the new one. A node
// that is simply down says nothing about the credential.
func TestAuthErrorIsReportedOnlyIfItStillStands(t *testing.T) {
	denied := fault{response: new(problemResponse(401, "unauthorized"))}
	for _, tc := range []struct {
		name    string
		later   func(host string) fault
		wantErr error
	}{
		{"silent", func(string) fault { return fault{blackHole: true} }, ErrUnknown},
		{"one node down", func(host string) fault { return map[string]fault{"a": denied, "b": denied, "c": {refused: true}}[host] }, ErrRefused},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.lock(b.clientOf([]string{"http://z"}), "x")
				start := time.Now()
				b.net.set(func(host string, _ *http.Request) fault {
					switch since := time.Since(start); {
					case host == "z", since < 10*time.Second:
						return fault{}
					case since < 20*time.Second:
						return denied
					}
					return tc.later(host)
				})
				_, err := b.client().Lock(t.Context(), "x")
				wantErr(t, err, tc.wantErr)
				wantNot(t, err, map[error]error{ErrRefused: ErrUnknown, ErrUnknown: ErrRefused}[tc.wantErr])
			})
		})
	}
}

// The waiter's retry timeout is its TTL of 30 s. Timers are paused during a suspend, so the first
// timeout ends about 40 s into the test, and the second about 70 s.
func TestSuspendedWaiterGetsItsRetryTimeoutAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		wait, outage  time.Duration
		suspendsAgain bool
		wantErr       error
	}{
		"the network returns": {wait: 2 * time.Hour, outage: 50 * time.Second},
		"the outage lasts":    {wait: 2 * time.Hour, outage: 80 * time.Second, wantErr: ErrUnavailable},
		"the wait is over":    {wait: 10 * time.Minute, outage: 50 * time.Second, wantErr: ErrUnavailable},
		"a second suspend":    {wait: 3 * time.Hour, outage: 80 * time.Second, suspendsAgain: true, wantErr: ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.mayExpire = true
				holder := b.client()
				b.lock(holder, "x", TTL(20*time.Second))
				_ = holder.Close()

				c, suspend := b.suspendableClient()
				start := time.Now().Add(10 * time.Second)
				time.AfterFunc(20*time.Second, func() { suspend(time.Hour) })
				if tc.suspendsAgain {
					time.AfterFunc(55*time.Second, func() { suspend(time.Hour) })
				}
				b.net.set(func(string, *http.Request) fault {
					since := time.Since(start)
					return fault{refused: since >= 0 && since < tc.outage}
				})

				_, err := c.Lock(t.Context(), "x", Wait(tc.wait))
				wantErr(t, err, tc.wantErr)
			})
		})
	}
}

func TestSuspendDoesNotExtendARequestThatIsNoWait(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c, suspend := b.suspendableClient(WithRetryTimeout(time.Second))
		b.injectAt("/", fault{blackHole: true})
		time.AfterFunc(time.Millisecond, func() { suspend(time.Hour) })
		start := time.Now()

		_, err := c.Get(t.Context(), "x")

		wantErr(t, err, ErrUnavailable)
		wantTimeSince(t, start, time.Second)
	})
}

func TestOnlyAGetCanBePersistent(t *testing.T) {
	for method, wantsRetry := range map[string]bool{http.MethodGet: true, http.MethodPost: false} {
		inBubble(t, func(t *testing.T, b *fixture) {
			requests := b.injectAt("/", fault{lost: true})

			_, _ = b.clientOf(threeHosts[:1]).Call(t.Context(), Request{Method: method, Path: "/v1/x", Persistent: true})

			if got := requests.Load(); (got > 1) != wantsRetry {
				t.Errorf("a %s was sent %d times", method, got)
			}
		})
	}
}
