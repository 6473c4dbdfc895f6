package client

import (
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// renewalsAt applies the fault to the renewals at host a, and returns a function that lists the
// hosts of all renewals so far.
func (b *fixture) renewalsAt(atA fault) (hosts func() []string) {
	var mu sync.Mutex
	var seen []string
	b.net.set(func(host string, req *http.Request) fault {
		if !strings.HasSuffix(req.URL.Path, "/renew") {
			return fault{}
		}

		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, host)
		if host == "a" {
			return atA
		}
		return fault{}
	})

	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
}

func TestRenewalStartsWhereTheLastOneWasServed(t *testing.T) {
	for name, test := range map[string]struct {
		atA  fault
		want []string
	}{
		"a healthy node": {fault{}, []string{"a", "a"}},
		"a distant node": {fault{latency: 2 * leaderTimeout}, []string{"a", "a"}},
		"a dead node":    {fault{refused: true}, []string{"a", "b", "b"}},
		"a hung node":    {fault{blackHole: true}, []string{"a", "b", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c := b.client()
				b.lock(c, "x", TTL(30*time.Second))
				time.Sleep(11 * time.Second)

				// The other requests leave a.
				c.balancer.noteTimeout(c.balancer.endpoints[0])
				c.balancer.noteResponse(c.balancer.endpoints[1])
				c.balancer.leader.Store(c.balancer.endpoints[2])

				hosts := b.renewalsAt(test.atA)
				time.Sleep(24 * time.Second)
				if got := hosts(); !slices.Equal(got, test.want) {
					t.Errorf("the renewals went to %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestWhichFailuresCloseTheReservedConnection(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("this system has no connection pool")
	}
	renewal := &request{method: http.MethodPost, path: "/renew", uselessAfter: never, retryTimeout: -1}
	acquire := &request{method: http.MethodPost, path: "/x", retryTimeout: -1}
	timeout := func(c *call, sent *attempt) { c.noteTimeout(sent) }
	broken := func(c *call, sent *attempt) { c.receive(attemptResult{attempt: sent, err: io.EOF}) }
	denied := func(c *call, sent *attempt) {
		c.receive(attemptResult{attempt: sent, problem: &Problem{Status: http.StatusUnauthorized}})
	}

	for name, test := range map[string]struct {
		req    *request
		fail   func(*call, *attempt)
		closes bool
	}{
		"the timeout of an acquire":           {acquire, timeout, false},
		"the broken connection of an acquire": {acquire, broken, false},
		"a 401 for an acquire":                {acquire, denied, true},
		"the timeout of a renewal":            {renewal, timeout, true},
		"the broken connection of a renewal":  {renewal, broken, true},
	} {
		t.Run(name, func(t *testing.T) {
			server, connections := countingServer(t, func(http.ResponseWriter, *http.Request) {})
			c := clientFor(t, nil, server)
			c.do(t.Context(), renewal, nil)

			sent := c.newAttempt(c.balancer.endpoints[0])
			sent.mayBeSent.Store(true)
			test.fail(c.newCall(test.req, nil), sent)

			c.do(t.Context(), renewal, nil)
			if closed := connections.Load() > 1; closed != test.closes {
				t.Errorf("the connection was closed: %v, want %v", closed, test.closes)
			}
		})
	}
}

// In an overload, a release waits in the server's queue, and the connection is closed if it times out.
func TestOnlyTheLastReleaseTakesAReservedConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		leases := []*Lease{b.lock(c, "x", TTL(30*time.Second)), b.lock(c, "y", TTL(30*time.Second))}
		time.Sleep(11 * time.Second) // both are renewed

		for i, want := range []bool{false, true} {
			_ = leases[i].validity.release()
			if got := leases[i].releaseRequest().outgoing("").EndsRenewals; got != want {
				t.Errorf("release %d may take a reserved connection: %v, want %v", i+1, got, want)
			}
		}
	})
}

// Cancelling a renewal closes its reserved connection.
func TestReleaseLetsARenewalFinishIfOtherLeasesNeedItsConnection(t *testing.T) {
	for name, hasOtherLease := range map[string]bool{"another lease": true, "the last lease": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c := b.client()
				lease := b.lock(c, "x", TTL(30*time.Second))
				if hasOtherLease {
					b.lock(c, "y", TTL(30*time.Second))
				}

				renewals := make(chan *http.Request, 1)
				b.net.set(func(_ string, req *http.Request) fault {
					if req.URL.Path != "/v1/locks/x/renew" {
						return fault{}
					}
					renewals <- req
					return fault{blackHole: true}
				})
				renewal := (<-renewals).Context()

				start := time.Now()
				if err := lease.Unlock(t.Context()); err != nil || time.Since(start) > 0 {
					t.Errorf("the release took %v, with the error %v", time.Since(start), err)
				}

				var want time.Duration
				if hasOtherLease {
					want = lastRenewalGrace
				}
				<-renewal.Done()
				if got := time.Since(start); got != want {
					t.Errorf("the renewal was cancelled after %v, want %v", got, want)
				}
			})
		})
	}
}

// If a load balancer has dropped the reserved connections, each would cost the release an attempt.
func TestOnlyTheFirstAttemptOfAReleaseTakesAReservedConnection(t *testing.T) {
	c, err := New([]string{"http://a"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	req := releaseRequest("x", NewKey()).asRelease(c)
	req.endsRenewals = true
	release := c.newCall(req, nil)
	nextStep := time.NewTimer(time.Hour)
	defer nextStep.Stop()

	for _, want := range []bool{true, false} {
		to := release.scheduleNext(nextStep)
		if got := release.request.outgoing("").EndsRenewals; got != want {
			t.Errorf("the attempt may take a reserved connection: %v, want %v", got, want)
		}
		release.failures.set(to, errTimeout)
	}
}

func TestRenewalReturnsToAnIdleReservedConnection(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("this system has no connection pool")
	}
	for name, test := range map[string]struct {
		failure           error
		timedOut          bool
		respondsMeanwhile bool
		returns           bool
	}{
		"after a timeout":         {errTimeout, true, true, true},
		"not to a silent node":    {errTimeout, true, false, false},
		"not after its rejection": {&Problem{Code: "unavailable"}, true, true, false},
		"not after a web page":    {foreignSuccess("proxy", http.StatusOK, nil), true, true, false},
		"not after other errors":  {errRefused, false, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			server, _ := countingServer(t, func(http.ResponseWriter, *http.Request) {})
			c := clientFor(t, nil, server)
			renewal := &request{method: http.MethodPost, path: "/renew", uselessAfter: never, retryTimeout: -1}
			c.do(t.Context(), renewal, nil)

			waiting := c.newCall(renewal, nil)
			if test.respondsMeanwhile {
				c.do(t.Context(), renewal, nil)
			}
			waiting.hadTimeout = test.timedOut
			waiting.failures.set(c.balancer.endpoints[0], test.failure)

			if got := waiting.preferredForRenewal() != nil; got != test.returns {
				t.Errorf("the renewal returns: %v, want %v", got, test.returns)
			}
		})
	}
}
