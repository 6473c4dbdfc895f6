package loadgen

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Options are the settings that do not affect the load.
type Options struct {
	// Server is copied into the report.
	Server Server
	// PIDs are local server processes whose CPU time and memory are to be reported.
	PIDs []int
	// Watch, if not nil, is called once per second, never concurrently.
	Watch func(Moment)
}

// Moment is a progress report of a phase.
type Moment struct {
	Phase      string
	WarmingUp  bool
	Elapsed    time.Duration // since the start of the phase
	Planned    time.Duration // 0 if the phase lasts until its work is done
	Operations int64         // so far, excluding the warm-up
	Recent     float64       // operations per second since the previous report
	Latency    Latency       // of the operations so far
	Errors     int64         // so far
}

// Run executes the plan and returns the results. If ctx is cancelled, Run releases its leases,
// cancels its waits, and returns the results so far; that takes as long as the server needs. An
// error means that the plan or options are invalid. Failed requests are counted in the report
// instead.
func Run(ctx context.Context, plan Plan, opts Options) (*Report, error) {
	if err := plan.Check(); err != nil {
		return nil, err
	}
	if _, err := measureUsage(opts.PIDs); err != nil {
		return nil, err
	}

	r := newRun(&plan, opts)
	defer r.disconnect()
	switch plan.Workload {
	case Pairs:
		r.pairs(ctx)
	case Handoff:
		r.handoff(ctx)
	case Hold:
		r.hold(ctx)
	case Wait:
		r.wait(ctx)
	}

	r.report.Interrupted = ctx.Err() != nil
	r.report.Left = r.cleanUp()
	return r.report, nil
}

// run is the state of one execution of a plan.
type run struct {
	plan      *Plan
	options   Options
	report    *Report
	workers   []*worker
	start     time.Time
	connScope atomic.Pointer[connScope] // closes all connections when cancelled
	// released is when the contended lock was last released, in nanoseconds since start, or 0.
	released atomic.Int64
}

func newRun(plan *Plan, opts Options) *run {
	r := &run{plan: plan, options: opts, report: newReport(plan, opts.Server), start: time.Now()}
	r.allowConnections()

	prefix, lockKeys := plan.Prefix+"-"+randomText(8)+"-", newKeys()
	var codecs []*codec
	for _, endpoint := range plan.Endpoints {
		codecs = append(codecs, newCodec(plan, endpoint, prefix, lockKeys))
	}

	for i := range plan.Connections + 1 { // the extra worker holds the lock in Wait
		r.workers = append(r.workers, &worker{run: r, id: i, at: i % len(codecs), codecs: codecs})
	}
	return r
}

// connScope is the context in which connections are dialled.
type connScope struct {
	context.Context
	end context.CancelFunc
}

// disconnect closes all connections, and makes new ones fail until allowConnections is called.
func (r *run) disconnect() { r.connScope.Load().end() }

func (r *run) allowConnections() {
	ctx, end := context.WithCancel(context.Background())
	r.connScope.Store(&connScope{ctx, end})
}

// loadWorkers returns the workers that generate the load.
func (r *run) loadWorkers() []*worker { return r.workers[:r.plan.Connections] }

// now returns the time since the start of the run.
func (r *run) now() time.Duration { return time.Since(r.start) }

// phase is the state of a running phase.
type phase struct {
	name     string
	warmUp   time.Duration
	duration time.Duration // 0 means until all workers are done
	rec      *recorder
	begun    time.Time // the start of the measured period
	before   usage     // resource usage at that time
}

// begin starts the measured period.
func (r *run) begin(phase *phase) {
	// Run has checked the PIDs. If a process has exited since, measure omits its usage.
	phase.before, _ = measureUsage(r.options.PIDs)
	phase.rec.begin()
	phase.begun = time.Now()
}

// do runs work on each of the workers and measures the phase. work must return soon after its
// context is done; otherwise all connections are closed. A phase without a duration also ends if it
// stops making progress.
func (r *run) do(ctx context.Context, phase *phase, workers []*worker, work func(context.Context, *worker)) {
	phaseCtx, stop := context.WithCancel(ctx)
	defer stop()
	if phase.warmUp == 0 {
		r.begin(phase) // before any work, so that all of it is counted
	}

	done := make(chan struct{})
	var wg sync.WaitGroup
	for _, w := range workers {
		wg.Go(func() { work(phaseCtx, w) })
	}
	go func() {
		wg.Wait()
		close(done)
	}()

	r.measure(phaseCtx, phase, done)
	stop()
	select {
	case <-done:
	case <-time.After(r.plan.Timeout):
		r.disconnect()
		<-done
		r.allowConnections()
	}

	r.report.Phases[len(r.report.Phases)-1].Outside = phase.rec.unmeasured.Load()
}

// measure waits for the warm-up and the measured period, and adds the phase to the report.
func (r *run) measure(ctx context.Context, phase *phase, done <-chan struct{}) {
	watcher := newWatch(r, phase)
	if phase.warmUp > 0 {
		watcher.until(ctx, done, phase.warmUp, true)
		r.begin(phase)
	}

	watcher.until(ctx, done, phase.duration, false)
	phase.rec.end()
	took := time.Since(phase.begun)

	after, err := measureUsage(r.options.PIDs)
	r.report.Phases = append(r.report.Phases, phase.result(took, after, len(r.options.PIDs) > 0 && err == nil))
}

// result returns the phase's part of the report.
func (p *phase) result(took time.Duration, after usage, hasServerUsage bool) Phase {
	ops, times, errors := p.rec.sum()
	result := Phase{
		Name:       p.name,
		Seconds:    took.Seconds(),
		Operations: ops,
		PerSecond:  float64(ops) / took.Seconds(),
		Errors:     errors,
		ClientCPU:  (after.client - p.before.client).Seconds(),
		Latency:    []Latency{},
	}

	for i, histogram := range times {
		result.Latency = append(result.Latency, newLatency(p.rec.series[i], histogram))
	}
	result.MostServed, result.LeastServed = p.rec.extremes()

	if hasServerUsage {
		cpu := (after.server - p.before.server).Seconds()
		result.ServerCPU, result.ServerMemoryBefore, result.ServerMemory = &cpu, &p.before.memory, &after.memory
	}
	return result
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}

	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
