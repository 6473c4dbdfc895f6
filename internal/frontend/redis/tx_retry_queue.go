package redis

import "sync"

// retryQueue makes the conflicting transactions of one node take turns, in FIFO order per key. The
// queue of a key is a chain: each transaction waits for the one that entered just before it.
type retryQueue struct {
	mu sync.Mutex // guards last
	// last has, for each key, a channel that is closed when its newest transaction leaves.
	last map[string]chan struct{}
}

// enter adds a transaction, and returns channels that are closed when the earlier ones that share a
// key have left. All keys are queued in one step, so transactions cannot wait for each other in a
// cycle.
func (q *retryQueue) enter(keys []string) (ahead []<-chan struct{}, leave func()) {
	done := make(chan struct{})
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.last == nil {
		q.last = make(map[string]chan struct{})
	}
	for _, key := range keys {
		if previous := q.last[key]; previous != nil {
			ahead = append(ahead, previous)
		}
		q.last[key] = done
	}

	return ahead, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		for _, key := range keys {
			if q.last[key] == done {
				delete(q.last, key)
			}
		}
		close(done)
	}
}
