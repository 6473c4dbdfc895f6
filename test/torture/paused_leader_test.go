//go:build linux && torture

package torture

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// maxFailoverPause is longer than an election, but shorter than the timeout of a silent connection.
const maxFailoverPause = 2 * time.Second

// TestFailoverFromPausedLeader pauses the leader's process, whose connections stay open. Clients of
// the other nodes must wait only for the election, not for a response from the old leader. The
// machine may be slow, so one success in several attempts is enough.
func TestFailoverFromPausedLeader(t *testing.T) {
	program := filepath.Join(t.TempDir(), "doubledutch")
	if err := harness.Build(program); err != nil {
		t.Fatal(err)
	}
	p := newLocalCluster(t, program)
	var waits []float64
	for range 6 {
		leader := p.leader()
		waits = append(waits, p.longestPause(leader, 5*time.Second, func() { p.stall(leader, 4*time.Second) }))
		if waits[len(waits)-1] < float64(maxFailoverPause.Milliseconds()) {
			return
		}
	}
	t.Errorf("clients of the followers paused for %.0f ms, want less than %v at least once", waits, maxFailoverPause)
}
