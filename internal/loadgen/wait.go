package loadgen

import (
	"bytes"
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// queuePollInterval is how often the queue length is read while the queue fills.
const queuePollInterval = 50 * time.Millisecond

// maxDials limits the concurrent dials. More would overflow the server's listen backlog.
const maxDials = 64

// waitRun is the state of the Wait workload.
type waitRun struct {
	run      *run
	holder   *worker
	hold     claim
	rec      atomic.Pointer[recorder] // of the current phase
	handoffs *recorder                // of the last phase; handoffs begin earlier if the holder loses its lease
	dialing  chan struct{}
	waiting  sync.WaitGroup
	waiters  atomic.Int64 // workers that are waiting
}

// wait queues all connections for one lock, keeps them waiting, and then passes the lock to each in
// turn.
func (r *run) wait(ctx context.Context) {
	load := &waitRun{run: r, holder: r.workers[r.plan.Connections], dialing: make(chan struct{}, maxDials)}
	load.hold = claim{key: load.holder.newKey()}
	load.handoffs = newRecorder(r.plan.Connections, "handoff", "release")

	park := &phase{name: "park", rec: newRecorder(r.plan.Connections)}
	load.rec.Store(park.rec)
	r.do(ctx, park, []*worker{load.holder}, func(ctx context.Context, _ *worker) { load.park(ctx) })

	stay := &phase{name: "stay", duration: r.plan.Duration, rec: newRecorder(r.plan.Connections, "renew")}
	if ctx.Err() == nil {
		load.rec.Store(stay.rec)
		r.do(ctx, stay, []*worker{load.holder}, func(ctx context.Context, _ *worker) { load.stay(ctx, stay.rec) })
	}

	drain := &phase{name: "drain", rec: load.handoffs}
	load.rec.Store(drain.rec)
	r.do(context.WithoutCancel(ctx), drain, []*worker{load.holder}, func(ctx context.Context, _ *worker) {
		load.drain(ctx, drain.rec)
	})
}

// park acquires the lock, starts all waiters, and returns once they are all in the queue.
func (p *waitRun) park(ctx context.Context) {
	rec := p.rec.Load()
	if code := p.holder.acquire(p.hold, ""); code != "" {
		p.holder.failed(ctx, rec, code)
		return
	}

	renewed := p.run.now()
	for _, w := range p.run.loadWorkers() {
		if ctx.Err() != nil {
			return
		}
		renewed = p.renew(ctx, rec, renewed)
		p.dialing <- struct{}{}
		p.waiters.Add(1)
		p.waiting.Go(func() { p.waiter(ctx, w) })
	}

	for sleep(ctx, queuePollInterval) {
		if queued, ok := p.queue(); ok && queued >= p.waiters.Load() {
			for range queued {
				rec.operation(p.holder.id) // their arrival times are unknown
			}
			return
		}
		renewed = p.renew(ctx, rec, renewed)
	}
}

// waiter waits for the lock and then passes it on.
func (p *waitRun) waiter(ctx context.Context, w *worker) {
	defer p.waiters.Add(-1)

	claim := claim{key: w.newKey()}
	codec, err := w.ready()
	if err == nil {
		w.out = codec.acquire(w.out[:0], claim.name, claim.key, waitForever)
		if err = w.conn.Send(w.out); err != nil {
			w.releaseLater(claim)
			err = w.failOver(err)
		}
	}
	<-p.dialing
	if err != nil {
		p.rec.Load().failed(w.id, failure(err))
		return
	}

	resp, err := w.receive(true)
	if code := w.granted(codec, claim, &resp, err); code != "" {
		p.rec.Load().failed(w.id, code)
		return
	}
	w.passOn(ctx, p.handoffs, claim)
}

// queue returns the length of the lock's queue.
func (p *waitRun) queue() (int64, bool) {
	codec, err := p.holder.ready()
	if err != nil {
		return 0, false
	}
	p.holder.out = codec.list(p.holder.out[:0])
	resp, err := p.holder.exchange(false)
	if err != nil {
		return 0, false
	}

	const field = `"queue_length":`
	at := bytes.Index(resp.Body, []byte(field))
	if at < 0 {
		return 0, false
	}
	rest := resp.Body[at+len(field):]
	if end := bytes.IndexAny(rest, ",}"); end >= 0 {
		rest = rest[:end]
	}
	length, err := strconv.ParseInt(string(rest), 10, 64)
	return length, err == nil
}

// renew renews the lease if a third of its TTL has passed since last, and returns the time of the
// latest renewal.
func (p *waitRun) renew(ctx context.Context, rec *recorder, last time.Duration) time.Duration {
	now := p.run.now()
	if now-last < p.run.plan.TTL/3 {
		return last
	}
	if code := p.holder.renew(p.hold); code != "" {
		p.holder.failed(ctx, rec, code)
	}
	return now
}

// stay keeps renewing the lease while the other connections wait.
func (p *waitRun) stay(ctx context.Context, rec *recorder) {
	for {
		start := p.run.now()
		if code := p.holder.renew(p.hold); code != "" {
			p.holder.failed(ctx, rec, code)
		} else {
			rec.operation(p.holder.id, p.run.now()-start)
		}
		if !sleep(ctx, p.run.plan.TTL/3) {
			return
		}
	}
}

// drain releases the lock, and returns once every waiter has held it.
func (p *waitRun) drain(ctx context.Context, rec *recorder) {
	p.run.released.Store(int64(p.run.now()))
	if code := p.holder.release(p.hold); code != "" {
		p.holder.failed(ctx, rec, code)
	}
	p.waiting.Wait()
}
