//go:build linux && clients

package recipes

import (
	"regexp"
	"strconv"
	"testing"
)

// systemd kills the job at TimeoutStopSec, and the interrupted attempt must be reported before.
func TestLoopUnitStopsWaitingBeforeSystemdKillsIt(t *testing.T) {
	unit := readFile(t, "../../../deploy/nightly-loop.service")
	seconds := func(pattern string) int {
		match := regexp.MustCompile(pattern).FindStringSubmatch(unit)
		if match == nil {
			t.Fatalf("the unit has no %s", pattern)
		}
		n, err := strconv.Atoi(match[1])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	wait, timeout := seconds(`--stop-wait (\d+)s`), seconds(`(?m)^TimeoutStopSec=(\d+)$`)
	if timeout-wait < 3 {
		t.Errorf("--stop-wait is %d s and TimeoutStopSec %d s, want a few seconds between them", wait, timeout)
	}
}
