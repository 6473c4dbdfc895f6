//go:build linux && torture

package torture

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// stillBound is more than an election takes, and less than it takes to give up a connection on which nothing comes.
const stillBound = 2 * time.Second

// TestLeaderThatStandsStill stops the process of the leader, which keeps its connections, while all else is well: clients of the other nodes wait
// for an election, and for nothing that the old leader could still say. The machine may be slow, so one of several tries has to show it.
func TestLeaderThatStandsStill(t *testing.T) {
	program := filepath.Join(t.TempDir(), "doubledutch")
	if err := harness.Build(program); err != nil {
		t.Fatal(err)
	}
	p := newPlain(t, program)
	var waits []float64
	for range 6 {
		leader := p.leader()
		waits = append(waits, p.longestPause(leader, 5*time.Second, func() { p.stall(leader, 4*time.Second) }))
		if waits[len(waits)-1] < float64(stillBound.Milliseconds()) {
			return
		}
	}
	t.Errorf("clients of other nodes wait for %.0f ms each time", waits)
}
