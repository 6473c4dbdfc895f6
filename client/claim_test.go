package client

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// A waiter that is left behind would get the claim, and use up an attempt. But with a key of the
// application, the cleanup could end the claim of a retry while its work is running.
func TestFailedClaimIsAbandonedUnlessTheKeyIsTheApplications(t *testing.T) {
	for name, test := range map[string]struct {
		key          string
		secondPoll   fault
		wantsCleanup bool
	}{
		"a lost response":       {"", fault{lost: true}, true},
		"a revoked permission":  {"", fault{response: new(problemResponse(403, "forbidden"))}, true},
		"the end of the wait":   {"", fault{response: new(problemResponse(409, "held"))}, false},
		"the application's key": {NewKey(), fault{lost: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				var isQueued, isCleanedUp atomic.Bool
				b.net.set(func(_ string, req *http.Request) fault {
					switch {
					case req.URL.Path == taskPath("t")+"/fail":
						isCleanedUp.Store(true)
					case req.URL.Path == taskPath("t") && !isQueued.Swap(true):
						return fault{response: queuePositionFor(t, req)}
					case req.URL.Path == taskPath("t"):
						return test.secondPoll
					}
					return fault{}
				})

				_, _, err := b.client().Claim(t.Context(), "t", Key(test.key), Wait(5*time.Second))
				time.Sleep(time.Second)

				if err == nil || isCleanedUp.Load() != test.wantsCleanup {
					t.Errorf("got the error %v and a cleanup: %t, want %t", err, isCleanedUp.Load(), test.wantsCleanup)
				}
			})
		})
	}
}

// A claim that the application never gets would otherwise block its task, or count as a lost attempt.
func TestUndeliveredClaimIsAbandoned(t *testing.T) {
	for name, test := range map[string]struct {
		option    TaskOption
		expiresIn float64
		clusterID string
	}{
		"it cannot be started":       {Wait(0), 30, "test"},
		"it cannot be renewed":       {Wait(time.Minute), 1, "test"},
		"it is from another cluster": {Wait(time.Minute), 30, "other"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				var isAbandoned atomic.Bool
				b.net.set(func(_ string, req *http.Request) fault {
					switch req.URL.Path {
					case taskPath("t"):
						return fault{response: &fakeResponse{200, map[string]any{
							"status": "claimed", "key": keyIn(t, req), "reserved": true, "ttl": 30, "expires_in": test.expiresIn,
						}}}
					case taskPath("t") + "/fail":
						isAbandoned.Store(true)
					}
					return fault{}
				})
				c := b.client()
				c.balancer.setCluster(c.balancer.endpoints[1], test.clusterID)

				_, err := c.Once(t.Context(), "t", func(context.Context, *Claim) (string, error) {
					t.Error("the function was called")
					return "", nil
				}, test.option)
				time.Sleep(time.Minute)

				if err == nil || !isAbandoned.Load() {
					t.Errorf("got the error %v, and the claim was abandoned: %t", err, isAbandoned.Load())
				}
				if got := b.server.count("POST " + renewPath); got > 0 {
					t.Errorf("the keeper has sent %d renewals", got)
				}
			})
		})
	}
}

// The attempt without a response may still arrive, and get a claim that no client works on.
func TestClaimThatFindsItsTaskTakenIsAbandonedAfterALostAttempt(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(host string, req *http.Request) fault {
			if req.URL.Path != taskPath("t") {
				return fault{}
			}
			if host == "a" {
				return fault{lost: true}
			}
			return fault{response: &fakeResponse{200, map[string]any{"status": "running"}}}
		})

		_, _, err := b.client().Claim(t.Context(), "t", Wait(0))
		time.Sleep(time.Second)

		wantErr(t, err, ErrHeld)
		if b.server.count("POST "+taskPath("t")+"/fail") == 0 {
			t.Error("the claim was not abandoned")
		}
	})
}

func TestProgressDoesNotRenewALostClaim(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		key := NewKey()
		grant := &fakeResponse{200, map[string]any{"status": "claimed", "key": key, "ttl": 30, "expires_in": 30}}
		requests := b.injectAt(taskPath("t"), fault{response: grant})
		c, suspend := b.suspendableClient()
		claim, _, err := c.Claim(t.Context(), "t", Key(key))
		if err != nil {
			t.Fatal(err)
		}
		suspend(time.Minute)

		wantErr(t, claim.Progress(t.Context(), "half"), ErrLost)

		if got := requests.Load(); got != 1 {
			t.Errorf("got %d requests, want only the claim", got)
		}
	})
}
