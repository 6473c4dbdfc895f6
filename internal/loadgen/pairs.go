package loadgen

import (
	"context"
	"time"
)

// pairs runs acquire/release cycles on uncontended locks: each connection has its own lock names.
func (r *run) pairs(ctx context.Context) {
	current := &phase{
		name:     Pairs,
		warmUp:   r.plan.WarmUp,
		duration: r.plan.Duration,
		rec:      newRecorder(r.plan.Connections, "pair", "acquire", "release"),
	}
	r.do(ctx, current, r.loadWorkers(), func(ctx context.Context, w *worker) { w.pairs(ctx, current.rec) })
}

func (w *worker) pairs(ctx context.Context, rec *recorder) {
	workers := uint64(w.run.plan.Connections)
	namesPerWorker := uint64(w.run.plan.Names) / workers
	pace := newPacer(w.run.plan.Rate/float64(workers), w.id, len(w.run.loadWorkers()))

	for cycle := uint64(0); ; cycle++ {
		start, ok := pace.next(ctx)
		if !ok {
			return
		}

		claim := claim{name: uint64(w.id) + cycle%namesPerWorker*workers, key: w.newKey()}
		if code := w.acquire(claim, ""); code != "" {
			w.failed(ctx, rec, code)
			continue
		}

		granted := time.Now()
		if code := w.release(claim); code != "" {
			w.failed(ctx, rec, code)
			continue
		}

		end := time.Now()
		w.backoff = 0
		rec.operation(w.id, end.Sub(start), granted.Sub(start), end.Sub(granted))
	}
}
