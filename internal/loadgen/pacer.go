package loadgen

import (
	"context"
	"time"
)

// pacer schedules one worker's operations, either at a fixed rate (open loop) or back to back
// (closed loop).
type pacer struct {
	every time.Duration // 0 for a closed loop
	due   time.Time
}

// newPacer returns a pacer that starts now, with the workers' schedules evenly staggered. perSecond
// is the rate of one worker.
func newPacer(perSecond float64, worker, workers int) *pacer {
	if perSecond <= 0 {
		return &pacer{}
	}
	every := time.Duration(float64(time.Second) / perSecond)
	return &pacer{every: every, due: time.Now().Add(every * time.Duration(worker) / time.Duration(workers))}
}

// next waits until the next operation is due, and returns the time from which to measure its
// latency. It returns false if ctx is done.
//
// To avoid coordinated omission, a late operation is measured from its scheduled start, so a server
// stall shows in every operation that it delayed. A punctual one is measured from the actual
// wake-up, so that this machine's timer jitter is not blamed on the server.
func (p *pacer) next(ctx context.Context) (time.Time, bool) {
	if p.every == 0 {
		return time.Now(), ctx.Err() == nil
	}
	due := p.due
	p.due = due.Add(p.every)
	return await(ctx, due)
}

// await waits until due and returns the current time, or returns due if it has already passed. It
// returns false if ctx is done.
func await(ctx context.Context, due time.Time) (time.Time, bool) {
	ahead := time.Until(due)
	if ahead <= 0 {
		return due, ctx.Err() == nil
	}
	if !sleep(ctx, ahead) {
		return due, false
	}
	return time.Now(), true
}
