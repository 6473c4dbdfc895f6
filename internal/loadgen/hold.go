package loadgen

import (
	"context"
	"time"
)

// maxFailures is the number of consecutive failures after which a worker stops acquiring or
// releasing its locks.
const maxFailures = 5

// held is a lease that a worker holds.
type held struct {
	claim
	due time.Duration // the next renewal, relative to the start of the run
}

// hold acquires many locks, renews them for the duration of the plan, and releases them.
func (r *run) hold(ctx context.Context) {
	// Each worker's leases, in order of their next renewal.
	queues := make([][]held, r.plan.Connections)
	take := &phase{name: "take", rec: newRecorder(r.plan.Connections, "acquire")}
	r.do(ctx, take, r.loadWorkers(), func(ctx context.Context, w *worker) {
		queues[w.id] = w.acquireAll(ctx, take.rec)
	})

	r.spread(queues)
	renew := &phase{name: "renew", duration: r.plan.Duration, rec: newRecorder(r.plan.Connections, "renew")}
	if ctx.Err() == nil {
		r.do(ctx, renew, r.loadWorkers(), func(ctx context.Context, w *worker) {
			queues[w.id] = w.keepRenewing(ctx, renew.rec, queues[w.id])
		})
	}

	release := &phase{name: "release", rec: newRecorder(r.plan.Connections, "release")}
	r.do(context.WithoutCancel(ctx), release, r.loadWorkers(), func(ctx context.Context, w *worker) {
		w.releaseAll(ctx, release.rec, queues[w.id])
	})
}

// acquireAll acquires the worker's share of the locks, renewing those that become due meanwhile.
func (w *worker) acquireAll(ctx context.Context, rec *recorder) []held {
	var queue []held
	interval, failures := w.run.plan.TTL/3, 0
	for name := w.id; name < w.run.plan.Locks && failures < maxFailures && ctx.Err() == nil; name += w.run.plan.Connections {
		for len(queue) > 0 && queue[0].due <= w.run.now() {
			queue = w.renewFirst(ctx, rec, queue, nil, interval)
		}

		start := w.run.now()
		claim := claim{name: uint64(name), key: w.newKey()}
		if code := w.acquire(claim, ""); code != "" {
			failures++
			w.failed(ctx, rec, code)
			continue
		}

		end := w.run.now()
		failures, w.backoff = 0, 0
		rec.operation(w.id, end-start)
		queue = append(queue, held{claim, start + interval})
	}
	return queue
}

// spread reschedules the renewals evenly from now on, because the locks were acquired in bursts.
func (r *run) spread(queues [][]held) {
	now, interval := r.now(), r.plan.interval()
	for id, queue := range queues {
		for i := range queue {
			share := (float64(i) + float64(id)/float64(len(queues))) / float64(len(queue))
			queue[i].due = now + time.Duration(share*float64(interval))
		}
	}
}

// keepRenewing renews each lease when it is due, until ctx is done.
func (w *worker) keepRenewing(ctx context.Context, rec *recorder, queue []held) []held {
	for len(queue) > 0 {
		start, ok := await(ctx, w.run.start.Add(queue[0].due))
		if !ok {
			break
		}
		queue = w.renewFirst(ctx, rec, queue, &start, w.run.plan.interval())
	}

	if len(queue) == 0 {
		<-ctx.Done()
	}
	return queue
}

// renewFirst renews the first lease and moves it to the end of the queue, due again after every.
// Unless begun is nil, it records an operation that started then. A lost lease is dropped; after
// any other failure, the lease is retried at its next turn.
func (w *worker) renewFirst(
	ctx context.Context,
	rec *recorder,
	queue []held,
	begun *time.Time,
	every time.Duration,
) []held {
	first := queue[0]
	queue = queue[1:]

	code := w.renew(first.claim)
	switch {
	case code == "not_held" || code == "broken":
		w.failed(ctx, rec, code)
		return queue
	case code != "":
		w.failed(ctx, rec, code)
	default:
		w.backoff = 0
		if begun != nil {
			rec.operation(w.id, time.Since(*begun))
		}
	}

	first.due += every
	return append(queue, first)
}

// releaseAll releases the leases. It gives up after maxFailures consecutive failures.
func (w *worker) releaseAll(ctx context.Context, rec *recorder, queue []held) {
	failures := 0
	for i, lease := range queue {
		start := w.run.now()
		code := w.release(lease.claim)
		if code == "" {
			failures, w.backoff = 0, 0
			rec.operation(w.id, w.run.now()-start)
			continue
		}

		w.failed(ctx, rec, code)
		if failures++; failures == maxFailures {
			for _, rest := range queue[i+1:] {
				w.releaseLater(rest.claim)
			}
			return
		}
	}
}
