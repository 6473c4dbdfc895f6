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
		for i, c := range []struct{ removed, want bool }{{true, false}, {false, false}, {true, false}, {true, true}} {
			if got := r.confirm(c.removed, cluster.LAN.Election); got != c.want {
				t.Errorf("check %d: got %v, want %v", i, got, c.want)
			}
			time.Sleep(monitorInterval)
		}
	})
}
