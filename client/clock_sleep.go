package client

import (
	"sync"
	"time"
)

// sleepCounter adds up the time that a Mac has slept. It is compiled everywhere, so that its tests
// run on every system.
//
// On macOS, Go's monotonic clock stops during sleep, and the standard library cannot read the clock
// that keeps running. The wall clock gains on the monotonic clock both during sleep and when it is set,
// but setting it also moves the kernel's boot time by the same amount. For example, if the wall clock
// has gained 70 s and the boot time has moved by 10 s, the machine has slept for 60 s. The system
// computes its own CLOCK_MONOTONIC from the same two values.
//
// The total never decreases, so a failed or inexact reading cannot extend a lease.
type sleepCounter struct {
	bootTime func() (_ time.Time, ok bool)
	gain     func() (_ time.Duration, ok bool) // the wall clock's gain on the monotonic clock

	mu       sync.Mutex // guards the fields below
	lastBoot time.Time  // zero before the first reading
	lastGain time.Duration
	slept    time.Duration
}

// minSleep tells sleep from the gradual adjustment of the wall clock, which is a few milliseconds per
// second at most.
const minSleep = 50 * time.Millisecond

// total returns the time slept since the first reading. If it gets no reading, a later call counts
// the missing sleep.
func (s *sleepCounter) total() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()

	boot, gain, ok := s.read()
	if !ok {
		return s.slept
	}

	if slept := gain - s.lastGain - boot.Sub(s.lastBoot); !s.lastBoot.IsZero() && slept >= minSleep {
		s.slept += slept
	}
	s.lastBoot, s.lastGain = boot, gain
	return s.slept
}

// read returns a boot time and a gain that belong together.
func (s *sleepCounter) read() (boot time.Time, gain time.Duration, ok bool) {
	for {
		if boot, ok = s.bootTime(); !ok {
			return boot, 0, false
		}

		// The wall clock is read before the monotonic clock, so a pause between them makes a gain too
		// small. The next reading would count that pause as sleep.
		first, _ := s.gain()
		second, ok := s.gain()

		if again, _ := s.bootTime(); again.Equal(boot) { // otherwise the clock was set meanwhile
			return boot, max(first, second), ok
		}
	}
}
