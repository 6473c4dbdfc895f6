package loadgen

import (
	"context"
	"time"
)

// watch samples a phase once per second, to report progress and to detect a stall.
type watch struct {
	run   *run
	phase *phase
	begun time.Time
	last  time.Time // the previous sample
	ops   int64     // operations at the previous sample
	moved time.Time // the latest sample that showed progress
	seen  int64     // recorder.total at that sample
}

func newWatch(r *run, p *phase) *watch {
	now := time.Now()
	return &watch{run: r, phase: p, begun: now, last: now, moved: now}
}

// until returns after the planned time, when done is closed, or when ctx is done. If planned is 0,
// there is no time limit, but it also returns if the phase stalls.
func (w *watch) until(ctx context.Context, done <-chan struct{}, planned time.Duration, warmingUp bool) {
	w.begun = time.Now()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var end <-chan time.Time
	if planned > 0 {
		end = time.After(planned)
	}

	for {
		select {
		case <-end:
			return
		case <-done:
			return
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			if w.sample(now, planned, warmingUp); planned == 0 &&
				now.Sub(w.moved) > w.run.plan.TTL+w.run.plan.Timeout {
				return
			}
		}
	}
}

// sample notes any progress and calls Options.Watch.
func (w *watch) sample(now time.Time, planned time.Duration, warmingUp bool) {
	total := w.phase.rec.total()
	if total != w.seen {
		w.seen, w.moved = total, now
	}
	if w.run.options.Watch == nil {
		return
	}

	ops, times, errors := w.phase.rec.sum()
	moment := Moment{
		Phase:      w.phase.name,
		WarmingUp:  warmingUp,
		Elapsed:    now.Sub(w.begun),
		Planned:    planned,
		Operations: ops,
		Recent:     float64(ops-w.ops) / now.Sub(w.last).Seconds(),
	}
	if len(times) > 0 {
		moment.Latency = newLatency(w.phase.rec.series[0], times[0])
	}
	for _, n := range errors {
		moment.Errors += n
	}

	w.last, w.ops = now, ops
	w.run.options.Watch(moment)
}
