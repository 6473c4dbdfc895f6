package peer

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// A capacity limits the number of calls in flight and their total size. Waiters are served in FIFO
// order.
type capacity struct{ calls, bytes *semaphore.Weighted }

func newCapacity(calls, bytes int64) *capacity {
	return &capacity{calls: semaphore.NewWeighted(calls), bytes: semaphore.NewWeighted(bytes)}
}

// acquire blocks until there is capacity for one call of size bytes, or until ctx is done. size
// must not exceed the total capacity.
func (c *capacity) acquire(ctx context.Context, size int) error {
	if c.calls.Acquire(ctx, 1) != nil {
		return cause(ctx)
	}
	if c.bytes.Acquire(ctx, int64(size)) != nil {
		c.calls.Release(1)
		return cause(ctx)
	}
	return nil
}

// release returns the capacity of one call of size bytes.
func (c *capacity) release(size int) {
	c.bytes.Release(int64(size))
	c.calls.Release(1)
}
