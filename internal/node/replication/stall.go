package replication

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

const (
	stallCheckInterval = 250 * time.Millisecond
	// A gap this long between two checks means that the process itself was paused. Timeouts then
	// restart, because responses may be about to arrive.
	processPauseGap = time.Second
)

var (
	errStalled         = fmt.Errorf("the Raft log has made no progress for %v", cluster.RequestTimeout)
	errRejectedInStall = fmt.Errorf("%w: %w", nodeerr.ErrUnavailable, errStalled)
)

// stallDetector gives up all requests when the oldest has been queued or in flight for longer than
// cluster.RequestTimeout. It replaces a timer for each request.
//
// A bulk request that waits for its turn is no sign of a stall, so it times out alone (bulk.go).
type stallDetector struct {
	queue   *queue
	stalled atomic.Bool

	// All times are on the queue's clock.
	mu           sync.Mutex    // guards all below
	oldest       time.Duration // when the oldest request in flight was queued; 0 if none is
	batch        []*request    // in flight
	lastCheck    time.Duration
	runningSince time.Duration // when the last pause of the process ended
}

// begin records that a batch is in flight. Its requests must not be finished before releaseBatch or
// end is called, because a finished request may be recycled.
func (s *stallDetector) begin(oldest time.Duration, batch []*request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.oldest, s.batch = oldest, batch
}

// releaseBatch hands the requests back to the caller, while their timeout keeps running.
func (s *stallDetector) releaseBatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch = nil
}

// end records that the batch has completed, which ends a stall.
func (s *stallDetector) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.oldest, s.batch = 0, nil
	s.stalled.Store(false)
}

func (s *stallDetector) hasBatchInFlight() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.oldest != 0
}

// check must be called every stallCheckInterval.
func (s *stallDetector) check() {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Time in the queue counts too. Otherwise a series of batches that each fail just in time would
	// keep later requests waiting forever.
	oldest, now := cmp.Or(s.oldest, s.queue.oldest()), s.queue.now()
	if now-s.lastCheck > processPauseGap {
		s.runningSince = now
	}
	s.lastCheck = now

	stalled := oldest != 0 && now-max(oldest, s.runningSince) > cluster.RequestTimeout
	s.stalled.Store(stalled)
	if stalled {
		for _, req := range s.batch {
			req.giveUp()
		}
		s.queue.giveUpAll()
	}

	if now-s.runningSince > maxBulkWait {
		s.queue.expireWaiting(now - maxBulkWait)
	}
}
