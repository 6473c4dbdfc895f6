package client

import "testing"

// Without these clocks, a lease would look valid after a suspend.
func TestBothClocksAreReadable(t *testing.T) {
	for _, id := range []uintptr{clockBoottime, clockMonotonic} {
		if uptime, ok := readClock(id); !ok || uptime <= 0 {
			t.Errorf("clock %d: got %v and %t", id, uptime, ok)
		}
	}
}
