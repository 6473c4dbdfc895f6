package service

import (
	"testing"
	"time"
)

func TestParseWaitAtItsBoundaries(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"-1":           -1,
		"-0":           0,
		"1.0000000000": time.Second,
		"1.0000000001": time.Second + 1,
		"3200000000":   MaxSeconds * time.Second,
	} {
		if got, ok := ParseWait(text); !ok || got != want {
			t.Errorf("%s: got %v, %t; want %v", text, got, ok, want)
		}
	}
}

// This many seconds would overflow to a negative duration.
func TestParseSecondsRejectsOverflow(t *testing.T) {
	if got, ok := ParseSeconds("9999999999"); ok {
		t.Errorf("got %v", got)
	}
}

// The time until a deadline is negative once that has passed.
func TestNegativeDurationIsWrittenAsZero(t *testing.T) {
	if got := SecondsText(-1500 * time.Millisecond); got != "0" {
		t.Errorf("got %q", got)
	}
}
