package throttle

import "time"

// stallDetector tells when new acquires must pause because the responses have stopped (rule 8). Its
// instants are readings of the window's clock.
type stallDetector struct {
	sent         int           // the acquires that have been sent since one last ended
	overdueAt    time.Duration // when the first response to any of those is overdue
	responseTime time.Duration // of the latest acquire with a response, less its long poll
}

// noteSent records an acquire that the server may hold for poll.
func (d *stallDetector) noteSent(now, poll time.Duration) {
	overdueAt := now + poll + d.responseTime + shortDelay
	if d.sent == 0 || overdueAt < d.overdueAt {
		d.overdueAt = overdueAt
	}
	d.sent++
}

// noteEnded records the end of an acquire, which also ends a pause.
func (d *stallDetector) noteEnded() { d.sent = 0 }

// pauseLeft returns how much longer new acquires must pause, or 0 if they need not.
func (d *stallDetector) pauseLeft(now time.Duration) time.Duration {
	if d.sent <= initialSize || now < d.overdueAt {
		return 0
	}
	return max(d.overdueAt+confirmTimeout-now, 0)
}
