package client

import "time"

// instant is a time on the client's monotonic clock, measured from the creation of the client.
// Where the operating system supports it, the clock keeps running during a system suspend, as the
// server's leases do.
type instant time.Duration

// never is later than every deadline.
const never = instant(1<<63 - 1)

func (i instant) add(d time.Duration) instant {
	if d > 0 && i > never-instant(d) {
		return never
	}
	return i + instant(d)
}

func (i instant) sub(j instant) time.Duration { return time.Duration(i - j) }

// clock is the source of instants.
type clock struct {
	start time.Time
	// suspended returns the total time that the machine has been suspended, as far as it is known.
	suspended func() time.Duration
	// suspendedAtStart is the value of suspended at the start.
	suspendedAtStart time.Duration
}

func newClock(suspended func() time.Duration) *clock {
	return &clock{start: time.Now(), suspended: suspended, suspendedAtStart: suspended()}
}

// now adds the suspended time, because Go's monotonic clock stops while a Linux machine or a Mac is
// suspended.
func (c *clock) now() instant {
	return instant(time.Since(c.start) + c.suspended() - c.suspendedAtStart)
}
