//go:build linux

package supervise

import (
	"os"
	"strings"
	"testing"
	"time"
)

// surviveTerm records SIGTERM, and keeps running.
const surviveTerm = toIdle + `trap 'echo >terminated' TERM; echo >up; ` + idle

var stoppingFlags = []string{"-lost", "lost", "-stopping", "stopping"}

// stopLease reports the lease as lost and stopping, once the script is running.
func (w *wrapped) stopLease() {
	w.t.Helper()
	w.await("up")
	touch(w.t, w.file("stopping"))
	time.Sleep(50 * time.Millisecond) // lets the wrapper poll a lease that has no time left
	touch(w.t, w.file("lost"))
}

func (w *wrapped) wantLost(message string) {
	w.t.Helper()
	if code := w.code(); code != 123 || !strings.Contains(w.stderr.String(), message) {
		w.t.Errorf("got exit code %d, want 123 and the message %q", code, message)
	}
}

func TestStoppingLeaseLetsTheCommandCleanUp(t *testing.T) {
	t.Parallel()
	const script = toIdle + `trap 'sleep 0.3; cat <&$DOUBLEDUTCH_LOST_FD >told; exit 0' TERM; echo >up; ` + idle
	w := wrap(t, script, append(stoppingFlags, "-grace", "10m")...).start()

	w.stopLease()

	w.wantLost("sending SIGTERM to the command, and SIGKILL in 10m")
	if told, err := os.ReadFile(w.file("told")); string(told) != "lost\n" {
		t.Errorf("the SIGTERM handler has read %q (%v), want the loss", told, err)
	}
}

func TestStoppingLeaseKillsAfterTheGracePeriod(t *testing.T) {
	t.Parallel()
	w := wrap(t, surviveTerm, stoppingFlags...).start()

	w.stopLease()

	w.wantLost("sending SIGTERM")
}

// The report arrives when less than a grace period is left until the deadline.
func TestStoppingLeaseNeverPostponesTheDeadline(t *testing.T) {
	t.Parallel()
	deadline := now().add(time.Minute)
	g := &guard{
		config: startConfig{OnLost: Kill, Grace: time.Hour},
		lease:  &leaseStatus{},
		print:  newPrinter(func(string) {}),
		stage:  terminating,
		killAt: deadline,
	}
	defer g.print.close()

	g.onLeaseStopping()

	if got := g.next(); got != deadline {
		t.Errorf("SIGKILL is due at %v, want %v", got, deadline)
	}
}

func TestStoppingLeaseThatEndsKillsAtOnce(t *testing.T) {
	t.Parallel()
	w := wrap(t, surviveTerm, append(stoppingFlags, "-grace", "10m")...).start()
	w.stopLease()
	w.await("terminated")

	if err := os.Remove(w.file("stopping")); err != nil {
		t.Fatal(err)
	}

	w.wantLost("the lease was lost: killing the command")
}
