package main

import (
	"context"
	"sync"
	"time"
)

// waitRun is the cost of many waiters for one lock.
type waitRun struct {
	Waiters  int     `json:"waiters"`
	Bytes    float64 `json:"bytes"`     // server memory per waiter, including its connection
	CPU      float64 `json:"cpu_share"` // as a fraction of a core, while all wait
	DrainSec float64 `json:"drain_seconds"`
}

// wait keeps n clients waiting for a held lock for the duration of a measurement, and then passes
// the lock to each in turn.
func (b *bench) wait(ctx context.Context, n int) (*waitRun, error) {
	holder, err := b.service.dial(ctx, 0)
	if err != nil {
		return nil, err
	}
	defer holder.close()
	lock, err := holder.lock(ctx, "wait")
	if err != nil {
		return nil, err
	}
	before := b.host.memory()
	clients, closeAll, err := b.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	var wg sync.WaitGroup
	t, records := &turns{start: time.Now()}, newRecords(n)
	for i, c := range clients {
		wg.Go(func() {
			records[i].err = t.take(ctx, c, "wait", int64(i)+1, &window{}, &records[i])
		})
	}
	pause(ctx, time.Second) // Not every system reports its waiters, so allow them time to arrive.
	cpu, begun := b.host.cpu(), time.Now()
	pause(ctx, b.time)
	r := &waitRun{Waiters: n, CPU: (b.host.cpu() - cpu).Seconds() / time.Since(begun).Seconds()}
	r.Bytes = float64(b.host.memory()-before) / float64(n)
	begun = time.Now()
	if err := lock.unlock(ctx); err != nil {
		return nil, err
	}
	wg.Wait()
	r.DrainSec = time.Since(begun).Seconds()
	total, _, _ := sum(records)
	return r, total.err
}
