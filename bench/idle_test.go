package main

import (
	"strings"
	"testing"
	"time"
)

func TestIdleCostCountsNewThreadsAndNotExitedOnes(t *testing.T) {
	before := map[string]threadUsage{"stays": {time.Second, 100}, "exits": {time.Hour, 9000}}
	after := map[string]threadUsage{"stays": {time.Second + 30*time.Millisecond, 160}, "starts": {10 * time.Millisecond, 20}}
	if got, want := idleBetween(before, after, 2*time.Second), (idleRun{CPU: 20, WakeUps: 40}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestPageShowsIdleCostOnlyIfMeasured(t *testing.T) {
	r := sample()
	if strings.Contains(r.details(), "Idle cost") {
		t.Error("the page has a section without figures")
	}
	r.system(productionName).Idle = []idleRun{{30, 900}, {20, 600}, {50, 1000}}
	r.system(etcdName).Idle = []idleRun{{20, 900}, {20, 1200}, {25, 500}}
	for _, want := range []string{
		"| **DoubleDutch, three nodes with TLS** | 30.0 (20.0–50.0) | 900 (600–1,000) |",
		"| Ratio, round by round | 1.50 (1.00–2.00) | 1.00 (0.50–2.00) |",
	} {
		if !strings.Contains(r.details(), want) {
			t.Errorf("the page does not have %q:\n%s", want, r.details())
		}
	}
}
