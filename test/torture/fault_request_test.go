//go:build linux && torture

package torture

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// interceptor injects faults into individual HTTP requests while it is active. It delays requests
// and responses, drops responses, and duplicates requests, either immediately or seconds later, to
// the same node or another.
type interceptor struct {
	clients *clients
	active  atomic.Int32 // the number of faults that have enabled it
	pending sync.WaitGroup

	delayed, lost, doubled, replayed atomic.Int64
}

var errLost = errors.New("the interceptor dropped the response")

// total returns the number of requests that it has affected.
func (ic *interceptor) total() int64 {
	return ic.delayed.Load() + ic.lost.Load() + ic.doubled.Load() + ic.replayed.Load()
}

// pass calls send, possibly with a fault.
func (ic *interceptor) pass(ctx context.Context, o *op, send func()) {
	if ic.active.Load() == 0 || o.Kind == read {
		send()
		return
	}
	chance := rand.Float64()
	switch {
	case chance < 0.25:
		ic.delayed.Add(1)
		pause(ctx, jitter())
		send()
		pause(ctx, jitter())
	case chance < 0.31:
		ic.lost.Add(1)
		send()
		*o = *o.withoutResponse()
		o.Err = errLost.Error()
	case chance < 0.41:
		ic.doubled.Add(1)
		ic.duplicate(o, 0)
		send()
	case chance < 0.55:
		ic.replayed.Add(1)
		ic.duplicate(o, time.Duration(rand.Int64N(int64(6*time.Second))))
		send()
	default:
		send()
	}
}

// jitter returns 75 ± 50 ms.
func jitter() time.Duration {
	return 25*time.Millisecond + time.Duration(rand.Int64N(int64(100*time.Millisecond)))
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// duplicate sends a copy of o after a delay. Half of the copies disconnect without waiting for the
// response.
func (ic *interceptor) duplicate(o *op, after time.Duration) {
	dup := o.withoutResponse()
	dup.Client, dup.Replay = "interceptor", true
	if rand.IntN(2) == 0 {
		dup.Node = ic.clients.endpoints.names[rand.IntN(len(ic.clients.endpoints.names))]
	}
	timeout := responseTimeout + time.Duration(o.Wait*float64(time.Second))
	if rand.IntN(2) == 0 {
		timeout = time.Duration(rand.Int64N(int64(50 * time.Millisecond)))
	}
	ic.pending.Go(func() {
		time.Sleep(after)
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		dup.Call = ic.clients.history.now()
		ic.clients.send(ctx, dup)
		dup.Return = ic.clients.history.now()
		ic.clients.history.add(dup)
	})
}
