package client

import (
	"math/rand/v2"
	"time"
)

// schedule says when the keeper sends one lease. It is guarded by the keeper's mutex.
//
// A lease has two times:
//
//   - Its pause is a third of its TTL from when its last successful request was sent.
//   - Its wait is its patience from when its last request was sent. A failure of that request
//     replaces the wait with a shorter one. The [progress] of its round restarts the wait.
//
// It is due when both are over. But from a request until the next success, only the wait counts,
// because the lease may have been sent before the end of its pause.
//
// For example, a lease has 20 s left when it is due, and the try timeout is 3 s. If no response
// arrives, it is sent after 0, 3, 6, 9, 11.75 and 13.8 s, and in the end every 1.5 s.
type schedule struct {
	renewal  *renewal
	element  []byte        // its part of a request; nil until it is first sent
	timeLeft time.Duration // at the latest step

	sentAt        instant       // of its last request
	patience      time.Duration // for that request
	renewedBefore instant       // when its TTL had started at that time

	waitsSince instant
	wait       time.Duration

	progress      *progress // of its last request; nil until it is first sent
	latestRestart instant   // of its wait; it leaves the next request at least one try timeout
}

// progress is when a request that was sent together with an open one last renewed something. The node
// is then working through that round, and sending the open request's leases again would only slow it.
type progress struct{ at instant }

const (
	// maxFirstRenewalDelay is the latest time for a lease's first renewal, which shows the server
	// that the holder renews. Its findings would otherwise report the holder of a long TTL.
	maxFirstRenewalDelay = 10 * time.Second
	// maxJitter is the share by which a pause may be shortened, so that clients drift apart.
	maxJitter = 0.1
	// joinShare is the share of its pause and its wait after which a lease joins another's request.
	joinShare = 0.75
)

// drawJitter returns a factor for the pauses. All leases share it, so that they stay together.
func drawJitter() float64 { return 1 - maxJitter*rand.Float64() }

// dueAt returns when the lease needs a request.
func (s *schedule) dueAt(jitter float64) instant { return s.after(1, jitter) }

// joinsAt returns from when the lease is added to a request that another lease needs.
func (s *schedule) joinsAt(jitter float64) instant { return s.after(joinShare, jitter) }

// after returns when the given share of the pause and of the wait is over.
func (s *schedule) after(share, jitter float64) instant {
	renewedAt, confirmed := s.renewal.lastRenewal()
	ttl := s.renewal.currentTTL()

	waitsSince := s.waitsSince
	if s.progress != nil {
		waitsSince = max(waitsSince, min(s.progress.at, s.latestRestart))
	}
	wait := min(s.wait, ttl/4) // the TTL may have been shortened since the request
	waitEnds := waitsSince.add(scale(wait, share))
	if wasSent := s.patience > 0; wasSent && renewedAt == s.renewedBefore {
		return waitEnds
	}

	pause := ttl / 3
	if !confirmed {
		pause = min(pause, maxFirstRenewalDelay)
	}
	return max(renewedAt.add(scale(pause, share*jitter)), waitEnds)
}

func scale(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

// noteSent makes the lease due again after its patience, unless a response renews it.
func (s *schedule) noteSent(now instant, tryTimeout time.Duration, p *progress) {
	s.sentAt = now
	s.renewedBefore, _ = s.renewal.lastRenewal()
	s.patience = min(max(s.timeLeft/4, s.renewal.currentTTL()/20), tryTimeout)
	s.waitsSince = now
	s.wait = s.patience
	s.progress = p
	s.latestRestart = now.add(max(s.timeLeft-tryTimeout, tryTimeout) - tryTimeout) // a product could overflow
}

// retrySoon makes the lease due after the given wait, or after half its patience if that is less.
// It does nothing if the lease has been in a later request than the one that was sent at sent.
func (s *schedule) retrySoon(sent, now instant, wait time.Duration) {
	if s.sentAt == sent {
		s.waitsSince = now
		s.wait = min(wait, s.patience/2)
	}
}
