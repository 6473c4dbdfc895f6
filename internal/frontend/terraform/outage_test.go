package terraform_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestRequestsWaitForALeaderThroughoutAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := nodetest.OpenTrio(t)
		follower := cluster.Followers()[0]
		r := start(t, "")
		r.UseBackend(follower.Node)
		defer r.UseBackend(r.Backend)
		r.want(200, "LOCK", "prod", one)
		cluster.Isolate(follower.Addr(), true)
		time.Sleep(8 * time.Second)
		for _, method := range []string{"UNLOCK", "LOCK"} {
			start := time.Now()
			r.want(503, method, "prod", one)
			if took := time.Since(start); took < 4*time.Second {
				t.Errorf("%s failed after %v, want it to wait 4 s for a leader", method, took)
			}
		}
	})
}
