package client

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// With a TTL of 12 s, the lease is lost after 11.38 s.
func TestLeaseSurvivesOutageThatEndsJustBeforeItsDeadline(t *testing.T) {
	for _, tc := range []struct {
		name   string
		hosts  []string // all but the last stay silent
		outage fault
	}{
		{"silence", threeHosts[:1], fault{blackHole: true}},
		{"silence, and an address that stays silent", threeHosts[:2], fault{blackHole: true}},
		{"errors", threeHosts[:1], fault{response: new(problemResponse(503, "unavailable"))}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				l, start := b.lock(b.clientOf(tc.hosts), "x", TTL(12*time.Second)), time.Now()
				b.net.set(func(host string, _ *http.Request) fault {
					switch {
					case "http://"+host != tc.hosts[len(tc.hosts)-1]:
						return fault{blackHole: true}
					case time.Since(start) < 9700*time.Millisecond:
						return tc.outage
					}
					return fault{}
				})
				time.Sleep(14 * time.Second)
				if err := l.Err(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// This is the example in call_limits.go.
func TestAttemptsOfASingleRenewalGetShorterTowardsTheDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c, start := b.clientOf(threeHosts[:1]), time.Now()
		var got []float64
		b.net.set(func(string, *http.Request) fault {
			got = append(got, time.Since(start).Seconds())
			return fault{blackHole: true}
		})
		c.sendRenewal(t.Context(), "/v1/locks/x/renew", keyBody{}, c.clock.now().add(20*time.Second), nil)
		b.net.set(nil)
		if want := []float64{0, 3, 6, 9, 11.75, 13.8125}; !slices.Equal(got[:min(len(got), len(want))], want) {
			t.Errorf("the attempts started after %v s, want the first ones after %v s", got, want)
		}
	})
}

func TestReleaseOutlastsShortSilence(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		l, start := b.lock(b.clientOf(threeHosts[:1]), "x"), time.Now()
		b.net.set(func(string, *http.Request) fault { return fault{blackHole: time.Since(start) < 3700*time.Millisecond} })
		if err := l.Unlock(t.Context()); err != nil || b.server.holder("x") != 0 {
			t.Errorf("got the error %v and the holder %d, want the lock to be free", err, b.server.holder("x"))
		}
	})
}

// sentRenewals is one request of the keeper.
type sentRenewals struct {
	number int // counts from 0
	at     time.Duration
	host   string
	locks  []string
	size   int64
	ctx    context.Context
}

func always(f fault) func(sentRenewals) fault { return func(sentRenewals) fault { return f } }

// recordRenewals lets faultFor decide the fate of the keeper's requests, and returns a function that
// lists them.
func (b *fixture) recordRenewals(faultFor func(sentRenewals) fault) (sent func() []sentRenewals) {
	var all []sentRenewals // guarded by the network's mutex
	start := time.Now()
	b.net.set(func(host string, req *http.Request) fault {
		if req.URL.Path != renewPath {
			return fault{}
		}

		one := sentRenewals{number: len(all), at: time.Since(start), host: host, size: req.ContentLength, ctx: req.Context()}
		body, _ := req.GetBody()
		text, _ := io.ReadAll(body)
		for _, element := range subjectsIn(text) {
			one.locks = append(one.locks, element.Lock)
		}
		all = append(all, one)
		return faultFor(one)
	})

	return func() []sentRenewals {
		synctest.Wait()
		b.net.mu.Lock()
		defer b.net.mu.Unlock()
		return slices.Clone(all)
	}
}

// gapsBetween returns the time from each request to the next, in milliseconds.
func gapsBetween(requests []sentRenewals) (gaps []int64) {
	for i := 1; i < len(requests); i++ {
		gaps = append(gaps, (requests[i].at - requests[i-1].at).Milliseconds())
	}
	return gaps
}

func wantValid(t *testing.T, leases ...*Lease) {
	t.Helper()
	for _, lease := range leases {
		if err := lease.Err(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLeasesShareRequestsAndNeedNoGoroutines(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c, before := b.client(), runtime.NumGoroutine()
		var leases []*Lease
		for i := range 200 {
			leases = append(leases, b.lock(c, strconv.Itoa(i), TTL(12*time.Second)))
			time.Sleep(10 * time.Millisecond)
		}
		sent := b.recordRenewals(always(fault{}))

		time.Sleep(time.Minute)

		wantValid(t, leases...)
		if n := len(sent()); n > 60 {
			t.Errorf("got %d requests, want at most 4 in each third of the TTL", n)
		}
		if more := runtime.NumGoroutine() - before; more > 20 { // other tests may still have some
			t.Errorf("got %d more goroutines", more)
		}
	})
}

func TestLargeRenewalIsSplitWithTheMostUrgentLeasesFirst(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		for i := range 200 {
			b.lock(c, fmt.Sprintf("%0400d", i), TTL(time.Hour))
		}
		b.lock(c, "urgent", TTL(30*time.Second))
		sent := b.recordRenewals(always(fault{}))

		time.Sleep(10 * time.Second)

		count := 0
		for _, req := range sent() {
			count += len(req.locks)
			if req.size > maxRenewBody || req.at != sent()[0].at || slices.Index(req.locks, "urgent") > 0 {
				t.Errorf("got %d bytes after %v, with the urgent lease at %d", req.size, req.at, slices.Index(req.locks, "urgent"))
			}
		}
		if count != 201 || len(sent()) != 3 {
			t.Errorf("got %d leases in %d requests, want 201 in 3", count, len(sent()))
		}
	})
}

func TestShortLeaseDoesNotHurryALongOne(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		short, long := b.lock(c, "short", TTL(100*time.Millisecond)), b.lock(c, "long", TTL(time.Hour))

		time.Sleep(30 * time.Second)

		wantValid(t, short, long)
		if n := b.server.count("renew long"); n != 1 {
			t.Errorf("the long lease was renewed %d times, want once", n)
		}
	})
}

// This is the example in the comment on keeper. Only the shared request gets a response, and only the
// long lease keeps it open until then.
func TestLeasesShareNoTimeLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		c := b.client(WithTryTimeout(2 * time.Second))
		long := b.lock(c, "long", TTL(30*time.Second))
		time.Sleep(8 * time.Second)
		short := b.lock(c, "short", TTL(3*time.Second))
		sent := b.recordRenewals(func(req sentRenewals) fault {
			return fault{blackHole: req.number > 0, responseLatency: 2500 * time.Millisecond}
		})

		time.Sleep(4 * time.Second)

		wantErr(t, short.Err(), ErrLost)
		if first := sent()[0].locks; len(first) != 2 || long.Remaining() < 25*time.Second {
			t.Errorf("the first request had %v, and the long lease has %v left", first, long.Remaining())
		}
	})
}

// run relies on the third request, because it stops its command well before the deadline.
func TestPatienceShrinksTowardsTheDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		c := b.client()
		c.keeper.jitter = 1
		lease := b.lock(c, "x", TTL(30*time.Second)) // valid for 29.2 s
		other := b.lock(c, "y", TTL(30*time.Second))
		sent := b.recordRenewals(always(fault{blackHole: true}))

		<-lease.Lost()
		time.Sleep(time.Minute)

		want := []int64{3000, 3000, 3000, 2550, 1912, 1500, 1500, 1500}
		if got := gapsBetween(sent()); !slices.Equal(got, want) {
			t.Errorf("the requests were %v ms apart, want %v", got, want)
		}
		for _, err := range []error{lease.Err(), other.Err()} {
			if !strings.Contains(err.Error(), "timed out") {
				t.Errorf("got the error %v, want it to name the timeout", err)
			}
		}
	})
}

func TestFailedRequestSaysNothingAboutItsLeases(t *testing.T) {
	success := map[string]any{"status": 200, "ttl": 30, "expires_in": 3000}
	results := func(all ...any) *fakeResponse { return &fakeResponse{200, map[string]any{"results": all}} }

	for name, test := range map[string]struct {
		response *fakeResponse
		warnings int
	}{
		"an old server":      {new(problemResponse(404, "not_found")), 1},
		"the code of a loss": {new(problemResponse(404, "not_held")), 1},
		"a proxy's rule":     {&fakeResponse{403, "blocked"}, 1},
		"an overload":        {new(problemResponse(429, "overloaded")), 0},
		"too few results":    {results(), 0},
		"too many results":   {results(success, success), 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				var log strings.Builder
				lease := b.lock(b.client(WithLogger(slog.New(slog.NewTextHandler(&log, nil)))), "x", TTL(30*time.Second))
				sent := b.recordRenewals(func(req sentRenewals) fault {
					if req.number < 8 {
						return fault{response: test.response}
					}
					return fault{}
				})

				time.Sleep(18 * time.Second)

				wantValid(t, lease)
				if got, want := gapsBetween(sent()), []int64{25, 50, 100, 200, 400, 800, 1500, 1500}; !slices.Equal(got, want) {
					t.Errorf("the requests were %v ms apart, want %v", got, want)
				}
				if got := strings.Count(log.String(), `route="POST /v1/renew" endpoint=http://a`); got != test.warnings {
					t.Errorf("got %d warnings, want %d:\n%s", got, test.warnings, &log)
				}
			})
		})
	}
}

// The end of its own pause, which also varies with the jitter, must not delay it.
func TestLeaseThatHasJoinedARequestIsRetriedWithIt(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		b.lock(c, "first", TTL(30*time.Second))
		time.Sleep(2 * time.Second)
		b.lock(c, "second", TTL(30*time.Second))
		sent := b.recordRenewals(func(req sentRenewals) fault { return fault{refused: req.number < 5} })

		time.Sleep(9 * time.Second)

		if got, want := gapsBetween(sent()), []int64{25, 50, 100, 200, 400}; !slices.Equal(got, want) {
			t.Errorf("the requests were %v ms apart, want %v", got, want)
		}
		if last := sent()[len(sent())-1]; len(last.locks) != 2 {
			t.Errorf("the last request had only %v", last.locks)
		}
	})
}

func TestRequestsThatWereSentTogetherCountAsOneFailure(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		for i := range 100 { // two requests
			b.lock(c, fmt.Sprintf("%0400d", i), TTL(30*time.Second))
		}
		sent := b.recordRenewals(func(req sentRenewals) fault { return fault{refused: req.number < 4} })

		time.Sleep(11 * time.Second)

		if got, want := gapsBetween(sent()), []int64{0, 25, 0, 50, 0}; !slices.Equal(got, want) {
			t.Errorf("the requests were %v ms apart, want %v", got, want)
		}
	})
}

func TestOtherResultIsRetriedInHalfThePatience(t *testing.T) {
	for name, result := range map[string]any{
		"a missing permission": problemResponse(403, "forbidden").body,
		"a new code":           problemResponse(409, "from_the_future").body,
		"no time left":         map[string]any{"status": 200, "expires_in": 0},
		"no status":            map[string]any{"expires_in": 30},
		"no object":            nil,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c := b.client()
				lease := b.lock(c, "x", TTL(30*time.Second))
				b.lock(c, "y", TTL(30*time.Second))
				sent := b.recordRenewals(always(fault{response: &fakeResponse{200, map[string]any{"results": []any{result, result}}}}))

				time.Sleep(11900 * time.Millisecond)

				wantValid(t, lease)
				if got := gapsBetween(sent()); len(got) != 1 || got[0] != 1500 || lease.Remaining() > 18*time.Second {
					t.Errorf("the requests were %v ms apart, and the lease has %v left", got, lease.Remaining())
				}
				if last := sent()[len(sent())-1]; len(last.locks) != 2 {
					t.Errorf("the last request had only %v", last.locks)
				}
			})
		})
	}
}

func TestShortestPatienceDecidesWhenLeasesAreRetried(t *testing.T) {
	forbidden := problemResponse(403, "forbidden").body

	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client(WithMargin(0))
		c.keeper.jitter = 1
		b.lock(c, "long", TTL(30*time.Second))
		time.Sleep(8 * time.Second)
		b.lock(c, "short", TTL(3*time.Second)) // 1.97 s are left when it is due
		sent := b.recordRenewals(func(req sentRenewals) fault {
			if req.number == 0 {
				return fault{response: &fakeResponse{200, map[string]any{"results": []any{forbidden, forbidden}}}}
			}
			return fault{}
		})

		time.Sleep(1600 * time.Millisecond)

		if got, want := gapsBetween(sent()), []int64{1970 / 4 / 2}; !slices.Equal(got, want) {
			t.Fatalf("the requests were %v ms apart, want %v", got, want)
		}
		if first, retry := sent()[0].locks, sent()[1].locks; len(first) != 2 || !slices.Equal(retry, []string{"short"}) {
			t.Errorf("the requests had %v and %v, want both leases and then the short one", first, retry)
		}
	})
}

// Cancelling a request would close its connection.
func TestHowLongARequestStaysOpen(t *testing.T) {
	for ttl, want := range map[time.Duration]time.Duration{
		3 * time.Second:  DefaultTryTimeout,
		15 * time.Second: 9350 * time.Millisecond, // its time left
		time.Minute:      48900 * time.Millisecond,
	} {
		inBubble(t, func(t *testing.T, b *fixture) {
			c := b.client()
			c.keeper.jitter = 1
			lease := b.lock(c, "x", TTL(ttl))
			requests := make(chan sentRenewals, 1)
			sent := b.recordRenewals(func(req sentRenewals) fault {
				requests <- req
				return fault{blackHole: true}
			})

			first, start := <-requests, time.Now()
			if err := lease.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
			<-first.ctx.Done()

			if got := time.Since(start); got != want || len(sent()) != 1 {
				t.Errorf("TTL %v: %d requests, of which the first was open for %v, want one and %v", ttl, len(sent()), got, want)
			}
		})
	}
}

func TestLongLeaseSurvivesResponsesThatTakeManyTryTimeouts(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		first := b.lock(c, "first", TTL(time.Minute))
		b.recordRenewals(always(fault{responseLatency: (maxOpenTimeouts + 1) * DefaultTryTimeout}))
		time.Sleep(17 * time.Second)
		second := b.lock(c, "second", TTL(90*time.Second))

		time.Sleep(10 * time.Minute)

		wantValid(t, first, second)
	})
}

func TestOneSwallowedRequestDoesNotCostALeaseAtASlowServerLater(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		b.lock(c, "long", TTL(time.Hour))
		var isSlow atomic.Bool
		sent := b.recordRenewals(func(req sentRenewals) fault {
			if isSlow.Load() {
				return fault{responseLatency: (maxOpenTimeouts + 1) * DefaultTryTimeout}
			}
			return fault{blackHole: req.number == 0}
		})
		time.Sleep(time.Minute)
		short := b.lock(c, "short", TTL(time.Minute))
		isSlow.Store(true)

		time.Sleep(10 * time.Minute)

		wantValid(t, short)
		if !isDone(sent()[0].ctx) {
			t.Error("the swallowed request is still open")
		}
	})
}

func TestSilenceKeepsOnlyTheOldestRequestOpenForLong(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.lock(b.client(), "x", TTL(time.Hour))
		sent := b.recordRenewals(always(fault{blackHole: true}))

		time.Sleep(time.Minute)

		for _, req := range sent() {
			isOld := time.Minute-req.at > maxOpenTimeouts*DefaultTryTimeout
			if want := isOld && req.number > 0; isDone(req.ctx) != want {
				t.Errorf("request %d, sent at %v: ended is %v, want %v", req.number, req.at, !want, want)
			}
		}
	})
}

func TestOutageOpensOnlySoManyRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		c := b.client(WithTryTimeout(time.Hour))
		for i := range 10 {
			b.lock(c, strconv.Itoa(i), TTL(time.Second<<i))
		}
		sent := b.recordRenewals(always(fault{blackHole: true}))

		time.Sleep(10 * time.Minute)

		total := len(sent())
		open := slices.DeleteFunc(sent(), func(req sentRenewals) bool { return isDone(req.ctx) })
		if len(open) != maxOpenRequests || total <= maxOpenRequests {
			t.Errorf("%d of %d requests are open, want %d", len(open), total, maxOpenRequests)
		}
	})
}

// Each round has five requests. Those beyond the list of responses get none.
func TestProgressOfARoundRestartsThePatience(t *testing.T) {
	for name, test := range map[string]struct {
		ttl       time.Duration
		responses []float64 // in seconds after the round was sent, as are from and to
		from, to  float64   // when the leases of its last request are sent again
	}{
		"a slow node":           {30 * time.Second, []float64{2, 4, 6, 8, 8.5}, 9, 10},
		"a dead connection":     {30 * time.Second, []float64{1, 1, 2, 2}, 5, 5},
		"a node that freezes":   {30 * time.Second, []float64{2}, 5, 5},
		"a deadline that nears": {12 * time.Second, []float64{1, 2.8}, 3.2, 3.9},
		"a short lease":         {6 * time.Second, []float64{0.5}, 0.8, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.mayExpire = true
				c := b.client()
				c.keeper.jitter = 1
				for i := range 320 {
					b.lock(c, fmt.Sprintf("%0400d", i), TTL(test.ttl))
				}
				sent := b.recordRenewals(func(req sentRenewals) fault {
					if req.number >= len(test.responses) {
						return fault{blackHole: true}
					}
					return fault{responseLatency: scale(time.Second, test.responses[req.number])}
				})

				time.Sleep(test.ttl * 3 / 4)

				last, later := sent()[4], sent()[5:]
				again := slices.IndexFunc(later, func(req sentRenewals) bool { return slices.Contains(req.locks, last.locks[0]) })
				if again < 0 {
					t.Fatal("the leases were not sent again")
				}
				if got := (later[again].at - last.at).Seconds(); got < test.from || got > test.to {
					t.Errorf("the leases were sent again after %v s, want %v to %v s", got, test.from, test.to)
				}
			})
		})
	}
}

func TestOnlyEarlierRoundsCountTowardsTheLimitOfOpenRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		for i := range 80 * (maxOpenRequests + 1) {
			b.lock(c, fmt.Sprintf("%0400d", i), TTL(time.Minute))
		}
		sent := b.recordRenewals(always(fault{blackHole: true}))

		time.Sleep(17 * time.Second) // the third round has been sent

		all := sent()
		for _, req := range all {
			if isSecondRound := req.at == all[0].at+DefaultTryTimeout; isDone(req.ctx) != isSecondRound {
				t.Errorf("request %d, sent at %v: ended is %v, want %v", req.number, req.at, !isSecondRound, isSecondRound)
			}
		}
	})
}

// blockedHandler blocks in every log call until unblock is closed.
type blockedHandler struct {
	slog.Handler
	unblock chan struct{}
}

func (h blockedHandler) Handle(context.Context, slog.Record) error {
	<-h.unblock
	return nil
}

func TestBlockedLogDelaysNeitherRenewalsNorLosses(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		log := blockedHandler{slog.NewTextHandler(io.Discard, nil), make(chan struct{})}
		defer close(log.unblock)
		c := b.client(WithLogger(slog.New(log)))
		first, second, kept := b.lock(c, "first"), b.lock(c, "second"), b.lock(c, "kept")
		b.server.breakHold("first")
		b.server.breakHold("second")
		b.recordRenewals(func(req sentRenewals) fault {
			if req.number == 0 {
				return fault{response: new(problemResponse(404, "not_found"))}
			}
			return fault{}
		})

		time.Sleep(11 * time.Second)
		if !isClosed(first.Lost()) || !isClosed(second.Lost()) {
			t.Error("a force-release has not been reported")
		}
		time.Sleep(time.Minute)
		wantValid(t, kept)
	})
}

func TestOnlySoManySessionsAreCheckedAtATime(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		var started atomic.Int32
		proceed := make(chan struct{})
		session := &renewal{beginCheck: func() func() {
			return func() {
				started.Add(1)
				<-proceed
			}
		}}

		b.client().checkSessions(slices.Repeat([]*renewal{session, {}}, 20))

		for _, want := range []int32{maxChecks, 20} {
			synctest.Wait()
			if got := started.Load(); got != want {
				t.Errorf("%d checks have started, want %d", got, want)
			}
			if want == maxChecks {
				close(proceed)
			}
		}
	})
}
