package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
)

// A deposed leader that was paused may not know a new member, but it steps down after a moment.
func TestRemovalReportNeedsConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r unconfirmedReport
		for i, said := range []struct{ removed, true bool }{{true, false}, {false, false}, {true, false}, {true, true}} {
			if got := r.confirm(said.removed, cluster.LAN.Election); got != said.true {
				t.Errorf("check %d: %v", i, got)
			}
			time.Sleep(monitorInterval)
		}
	})
}
