package loadgen

import (
	"context"
	"time"
)

// waitForever is the wait parameter that keeps a request queued for as long as its connection
// lasts.
const waitForever = "-1"

// handoff passes one lock around among all connections: each waits for it, releases it immediately,
// and waits again. A hand-off lasts from the start of a release until the next holder has its
// response.
func (r *run) handoff(ctx context.Context) {
	current := &phase{
		name:     Handoff,
		warmUp:   r.plan.WarmUp,
		duration: r.plan.Duration,
		rec:      newRecorder(r.plan.Connections, "handoff", "release"),
	}

	r.do(ctx, current, r.loadWorkers(), func(ctx context.Context, w *worker) {
		for ctx.Err() == nil {
			claim := claim{key: w.newKey()}
			if code := w.acquire(claim, waitForever); code != "" {
				w.failed(ctx, current.rec, code)
				continue
			}
			w.passOn(ctx, current.rec, claim)
		}
	})
}

// passOn releases a lock that was just granted, and records the time of the hand-off.
func (w *worker) passOn(ctx context.Context, rec *recorder, claim claim) {
	granted := w.run.now()
	// This worker releases at once, so the time of its grant is also the start of its release.
	previousRelease := time.Duration(w.run.released.Swap(int64(granted)))
	if code := w.release(claim); code != "" {
		w.failed(ctx, rec, code)
		return
	}
	w.backoff = 0

	if previousRelease == 0 { // the first grant has no previous holder
		rec.unmeasured.Add(1)
		return
	}
	rec.operation(w.id, granted-previousRelease, w.run.now()-granted)
}
