//go:build linux && torture

package torture

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// maxFailoverPause is longer than an election, but shorter than the timeout of a silent connection.
const maxFailoverPause = 2 * time.Second

// TestFailoverFromPausedLeader pauses the leader's process, whose connections stay open. Clients of
// the other nodes must wait only for the election, not for a response from the old leader. Elections
// are random, and repeated split votes can take longer, so the limit applies to the median of five.
func TestFailoverFromPausedLeader(t *testing.T) {
	program := harness.Binary(t)
	p := newLocalCluster(t, program, 0)
	locks := 0
	awaitGrant := func(node int) {
		err := eventually(startTimeout, func() error {
			locks++
			_, err := get(fmt.Sprint(p.urls[node], "/getLock/pause-", locks))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	failOver := func() time.Duration {
		leader := p.leader()
		follower := (leader + 1) % nodeCount
		awaitGrant(follower) // opens its connections to the leader
		pid, err := p.processes[leader].Pid()
		if err != nil {
			t.Fatal(err)
		}
		halt(pid)
		defer func() { _ = p.processes[leader].Signal(syscall.SIGCONT) }()
		began := time.Now()
		awaitGrant(follower)
		return time.Since(began)
	}
	stall.RepeatIfStalled(t, maxFailoverPause, func(time.Duration) error { // the limit must not grow
		var fast, slow []time.Duration
		for len(fast) < 3 && len(slow) < 3 { // three on one side decide the median
			if took := failOver(); took < maxFailoverPause {
				fast = append(fast, took)
			} else {
				slow = append(slow, took)
			}
		}
		if len(slow) == 3 {
			return fmt.Errorf("a client of a follower waited for %v, want a median below %v", append(fast, slow...), maxFailoverPause)
		}
		return nil
	})
}
