//go:build linux || darwin

package client

import (
	"testing"
	"time"
)

// With a reading from before a suspend, an expired lease would look valid.
func TestOutdatedReadingOfTheSuspendedTimeIsNotUsed(t *testing.T) {
	const outdated = -time.Hour
	now := time.Now()
	gain := wallClockGain(now)
	defer lastReading.Store(nil)

	for name, last := range map[string]*reading{
		// A reading from the future stays recent however slowly the test runs.
		"the wall clock has jumped": {at: now.Add(time.Hour), ahead: gain - time.Minute, suspended: outdated},
		"a second has passed":       {at: now.Add(-time.Second), ahead: gain, suspended: outdated},
	} {
		lastReading.Store(last)
		if suspended() == outdated {
			t.Errorf("%s, but the last reading is still used", name)
		}
	}
}
