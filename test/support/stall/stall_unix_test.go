//go:build unix

package stall

import (
	"os/exec"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestPauseOfTheProcessIsAStall(t *testing.T) {
	prereq.RealTime(t)
	const least = 500 * time.Millisecond
	began, s := time.Now(), Start()
	if err := exec.Command("sh", "-c", "kill -STOP $PPID; sleep 1; kill -CONT $PPID").Run(); err != nil {
		t.Fatal(err)
	}
	if running, elapsed := s.Running(), time.Since(began); s.Stalled() < least || running < 0 || running > elapsed-least {
		t.Errorf("got stalls of %v and a running time of %v in %v", s.Stalled(), running, elapsed)
	}
	if later := time.Now(); s.StalledBetween(later, later.Add(time.Millisecond)) > time.Millisecond {
		t.Error("the pause counts for a later period")
	}
}
