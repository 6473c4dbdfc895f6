// Package stall makes tests in real time independent of the machine's speed. It measures how long the
// scheduler keeps this process from running, and repeats a trial that a slow machine has spoiled.
package stall

import (
	"slices"
	"sync"
	"time"
)

const (
	// probeInterval is how long the probe sleeps. Each time that it wakes up late is a stall.
	probeInterval = 10 * time.Millisecond
	// timerSlack is how late a timer may be on an idle machine.
	timerSlack = 2 * time.Millisecond
)

// A Stopwatch measures the stalls since its start. It must not be used in a synctest bubble.
type Stopwatch struct{ started time.Time }

// Start starts a stopwatch.
func Start() Stopwatch { return Stopwatch{startProbe()} }

// Stalled returns the total length of the stalls.
func (s Stopwatch) Stalled() time.Duration { return s.StalledBetween(s.started, time.Now()) }

// StalledBetween is like Stalled, but for a part of the time since the start.
func (s Stopwatch) StalledBetween(from, to time.Time) time.Duration {
	if from.Before(s.started) {
		from = s.started
	}
	probe.mu.Lock()
	defer probe.mu.Unlock()
	total := period{probe.due, time.Now()}.overlap(from, to) // a stall that the probe has yet to record
	for _, p := range slices.Backward(probe.stalls) {
		if p.to.Before(from) {
			break
		}
		total += p.overlap(from, to)
	}
	return total
}

// Running returns the elapsed time without the stalls.
func (s Stopwatch) Running() time.Duration {
	now := time.Now()
	return now.Sub(s.started) - s.StalledBetween(s.started, now)
}

type period struct{ from, to time.Time }

func (p period) overlap(from, to time.Time) time.Duration {
	return max(0, min(p.to.Sub(from), to.Sub(from))-max(p.from.Sub(from), 0))
}

// probe is the state of a goroutine that runs from the first Start until the process exits.
var probe struct {
	mu     sync.Mutex // guards the fields below
	due    time.Time  // the next wake-up counts as late after this; zero before the first Start
	stalls []period   // in order
}

// startProbe starts the probe unless it is running, and returns the time.
func startProbe() time.Time {
	probe.mu.Lock()
	defer probe.mu.Unlock()
	now := time.Now()
	if probe.due.IsZero() {
		probe.due = now.Add(probeInterval + timerSlack)
		go runProbe()
	}
	return now
}

func runProbe() {
	for {
		time.Sleep(probeInterval)
		probe.mu.Lock()
		now := time.Now()
		if now.After(probe.due) {
			probe.stalls = append(probe.stalls, period{probe.due, now})
		}
		probe.due = now.Add(probeInterval + timerSlack)
		probe.mu.Unlock()
	}
}
