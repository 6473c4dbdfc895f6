package client

import (
	"math"
	"testing"
	"time"
)

// A grant with less time left than the margin has a deadline before its request was sent.
func TestOnlyAnOverflowMakesAnInstantNever(t *testing.T) {
	for d, want := range map[time.Duration]instant{-3: 7, 3: 13, math.MaxInt64: never} {
		if got := instant(10).add(d); got != want {
			t.Errorf("10 + %d: got %d, want %d", d, got, want)
		}
	}
}
