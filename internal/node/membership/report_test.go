package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
)

// A leader that was replaced while its process stood still may not know a new member. It leads on for a moment only.
func TestRumourOfARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r unconfirmedReport
		for i, said := range []struct{ removed, true bool }{{true, false}, {false, false}, {true, false}, {true, true}} {
			if got := r.confirm(said.removed, cluster.LAN.Election); got != said.true {
				t.Errorf("check %d: %v", i, got)
			}
			time.Sleep(monitorInterval) // virtual
		}
	})
}
