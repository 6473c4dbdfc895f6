package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// stageHeldUpQueue makes the first waiter of the idle semaphore "vendor" wait for "customer-7". A
// second waiter needs only the semaphore.
func stageHeldUpQueue(srv *servertest.Server, headers ...string) {
	srv.OK("PUT", "/v1/limits/vendor", `{"slots":5}`, headers...)
	past := srv.OK("POST", "/v1/locks/vendor", `{}`, headers...)
	time.Sleep(time.Second)
	srv.OK("DELETE", "/v1/locks/vendor", "", append([]string{"Lock-Key", fmt.Sprint(past["key"])}, headers...)...)
	srv.OK("POST", "/v1/locks/customer-7", `{"owner":"stuck-worker","ttl":3600}`, headers...)

	wait := func(path, body string) {
		go func() { _, _ = srv.Request(srv.T.Context(), "POST", path, body, headers...) }()
		synctest.Wait()
	}
	wait("/v1/locks", `{"names":["customer-7","vendor"],"owner":"first","wait":3600}`)
	wait("/v1/locks/vendor", `{"owner":"second","wait":3600}`)
}

func TestHeldUpQueueNamesItsCauseToThoseWhoMayReadIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("admin", "admin")
		srv.AddToken("other", "lock:vendor")
		stageHeldUpQueue(srv, bearer("admin")...)
		time.Sleep(11 * time.Second)

		lock := srv.OK("GET", "/v1/locks/vendor", "", bearer("admin")...)
		wantFields(t, lock, "held=false held_up=true")
		wantFields(t, parts(t, lock, "waits_for")[0], "waits_for=customer-7")
		wantFields(t, parts(t, srv.OK("GET", "/v1/locks?prefix=vendor", "", bearer("other")...), "locks")[0], "held_up=true")

		for _, path := range []string{"/v1/locks/vendor", "/v1/attention", "/v1/findings"} {
			for caller, mayRead := range map[string]bool{"admin": true, "other": false} {
				body := srv.Get(path, bearer(caller)...).Body
				if !strings.Contains(body, `"kind":"blocked_queue"`) || strings.Contains(body, "expected_wait") ||
					strings.Contains(body, "customer-7") != mayRead || strings.Contains(body, "stuck-worker") != mayRead {
					t.Errorf("%s for %s: got %s", path, caller, body)
				}
			}
		}
		if rejected := srv.Do("POST", "/v1/locks/vendor", `{}`, bearer("other")...); strings.Contains(rejected.Body, "expected_wait") {
			t.Errorf("a try-lock got %s", rejected.Body)
		}
	})
}

func TestHeldUpQueueAlerts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		stageHeldUpQueue(srv)
		time.Sleep(11 * time.Second)
		if got := srv.Metric("stuck_lock", "blocked_queue", "vendor"); got != 1 {
			t.Errorf("doubledutch_stuck_lock is %v", got)
		}
	})
}
