//go:build linux || darwin

package supervise

import "time"

// suspension tracks system sleep that the lease's clock does not count. After such a sleep, the
// lease appears to last longer than it does, until a request sent after the sleep has renewed it.
type suspension struct {
	slept       time.Duration // total sleep at the last update
	ends        time.Duration // end of the lease, by its own clock
	uncertainty time.Duration
	renewals    int // renewals still needed to clear the uncertainty
}

// update takes the total sleep and the end of the lease by its own clock, and returns by how much
// that end may be too late. The first renewal after a sleep may answer a request from before it, so
// only the second one clears the uncertainty.
func (s *suspension) update(slept, ends time.Duration) (uncertainty time.Duration) {
	const tolerance = time.Millisecond // for reading two clocks
	if ends > s.ends+tolerance {
		s.ends = ends
		if s.renewals--; s.renewals <= 0 {
			s.renewals, s.uncertainty = 0, 0
		}
	}

	if newSleep := slept - s.slept; newSleep > tolerance {
		s.slept = slept
		s.uncertainty += newSleep
		s.renewals = 2
	}
	return s.uncertainty
}
