package redis

import (
	"sync"
	"time"
)

// retryQueue makes the conflicting transactions of one node take turns, in FIFO order per key.
// Otherwise N transactions that race for one key would need up to N attempts each. It affects only
// efficiency: the lock table detects conflicts in any case.
type retryQueue struct {
	mu sync.Mutex // guards last
	// last has, for each key, a channel that is closed when its newest transaction leaves.
	last map[string]chan struct{}
}

// enter waits until the earlier transactions that share one of the keys have left, or for the
// timeout. All keys are queued in one step, so transactions cannot wait for each other in a cycle.
func (q *retryQueue) enter(keys []string, timeout time.Duration) (leave func()) {
	done, ahead := make(chan struct{}), map[chan struct{}]struct{}{}
	q.mu.Lock()
	if q.last == nil {
		q.last = make(map[string]chan struct{})
	}
	for _, key := range keys {
		if previous := q.last[key]; previous != nil {
			ahead[previous] = struct{}{}
		}
		q.last[key] = done
	}
	q.mu.Unlock()

	leave = func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		for _, key := range keys {
			if q.last[key] == done {
				delete(q.last, key)
			}
		}
		close(done)
	}
	expired := time.After(timeout)
	for previous := range ahead {
		select {
		case <-previous:
		case <-expired:
			return leave
		}
	}
	return leave
}
