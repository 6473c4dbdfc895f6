package client

import (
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
