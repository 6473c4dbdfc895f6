package stall

import (
	"testing"
	"time"
)

// maxTrials bounds the trials of one test. If all of them are spoiled, the test fails.
const maxTrials = 5

// Repeat runs a trial that needs a short limit, such as a TTL that must expire, but not too early.
//
// The trial reports failures to t, and they are final. It returns an error only if it has evidence that
// the machine was too slow for the limit, for example because the lease ended during the setup. Repeat
// then starts over with a doubled limit. A trial that ends within a quarter of its limit was not too
// slow, so its error is a failure.
func Repeat(t testing.TB, limit time.Duration, trial func(limit time.Duration) (spoiled error)) {
	t.Helper()
	repeat(t, limit, trial, func(s Stopwatch, limit time.Duration) bool { return time.Since(s.started) >= limit/4 })
}

// RepeatIfStalled is Repeat for a trial that cannot tell a slow machine from a bug. The trial's error
// is a failure, unless the stalls during the trial add up to a quarter of the first limit.
func RepeatIfStalled(t testing.TB, first time.Duration, trial func(limit time.Duration) error) {
	t.Helper()
	repeat(t, first, trial, func(s Stopwatch, _ time.Duration) bool { return s.Stalled() >= first/4 })
}

func repeat(t testing.TB, limit time.Duration, trial func(time.Duration) error, wasSlow func(Stopwatch, time.Duration) bool) {
	t.Helper()
	for n := 1; ; n, limit = n+1, 2*limit {
		s := Start()
		err := trial(limit)
		if err == nil {
			return
		}
		if n == maxTrials || t.Failed() || !wasSlow(s, limit) {
			t.Fatalf("%v (trial %d, with a limit of %v and stalls of %v)", err, n, limit, s.Stalled())
		}
		t.Logf("starting over after stalls of %v with a limit of %v: %v", s.Stalled(), limit, err)
	}
}
