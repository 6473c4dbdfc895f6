package replication_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// No lease expires during a leadership transfer, so a stuck one must end even if no client sends a
// command (L3).
func TestRejectedTickRevealsStuckTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fatal := make(chan error, 10)
		leader := OpenConfig(t, node.Config{
			Fatal:   func(err error) { fatal <- err },
			Cluster: &node.Cluster{Name: "n1", Listen: NewNetwork().Listen("addr1")},
			// Without a delay, a busy loop would stop the bubble's clock.
			Simulation: &node.Simulation{BeforePropose: func() { time.Sleep(10 * time.Millisecond) }},
		})
		MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
		time.Sleep(time.Second) // until it has recorded its members and its cluster version

		inProgress := transferFlag(leader)
		atomic.StoreInt32(inProgress, 1)
		defer atomic.StoreInt32(inProgress, 0)

		if err := Receive(t, fatal); !errors.Is(err, node.ErrTransferStuck) {
			t.Errorf("got the fatal error %v", err)
		}
	})
}
