//go:build linux || darwin

package supervise

import (
	"testing"
	"time"
)

// On macOS, the lease's clock drifts against this package's, because only the latter is adjusted.
func TestClockDriftDoesNotCutTheGracePeriod(t *testing.T) {
	t.Parallel()
	ours, theirs, err := newSocketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer ours.close()
	defer theirs.close()

	options := &Options{Grace: 3 * time.Minute, Reserve: 2 * time.Second, Poll: time.Second}
	w := &wrapper{options: options, socket: ours, endsAt: now().add(7 * time.Minute)}
	w.moveDeadline(w.endsAt.add(-2 * time.Millisecond))

	var got instruction
	if err := theirs.receive(&got, 0); err != nil || got.Grace != options.Grace {
		t.Errorf("got the grace period %v, %v; want %v", got.Grace, err, options.Grace)
	}
}
