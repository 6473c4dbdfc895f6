package clienttest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

func TestReleaseWaitsForSlowServer(t *testing.T) {
	for _, delay := range []time.Duration{2500 * time.Millisecond, 3200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := serve(t)
			lease := must[*client.Lease](t)(dial(t, s).Lock(within(t), "a"))
			s.Every(ddtest.Release).Delay(delay)
			if err := lease.Unlock(t.Context()); err != nil {
				t.Errorf("with responses that take %v: %v", delay, err)
			}
		})
	}
}
