package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// cycleRun is one measurement of acquire/release cycles on uncontended locks.
type cycleRun struct {
	Clients   int     `json:"clients"`
	PerSecond float64 `json:"per_second"`
	ServerCPU float64 `json:"server_cpu_us"` // per cycle
	ClientCPU float64 `json:"client_cpu_us"` // per cycle
	P50       float64 `json:"p50_ms"`        // of the acquire
	P99       float64 `json:"p99_ms"`

	Conditions conditions `json:"conditions,omitzero"`
}

// handoffRun is one measurement of a lock that passes among many waiters.
type handoffRun struct {
	PerSecond float64 `json:"per_second"`
	ServerCPU float64 `json:"server_cpu_us"`
	P50       float64 `json:"p50_ms"`
	P99       float64 `json:"p99_ms"`
	Most      int64   `json:"most_served"`
	Least     int64   `json:"least_served"`

	Conditions conditions `json:"conditions,omitzero"`
}

// bench is a running system, with the duration of its measurements.
type bench struct {
	host    *host
	service *service
	warmUp  time.Duration
	time    time.Duration
	monitor *monitor // nil if no measurement is to be repeated
}

// through returns a copy of b that creates its clients with dial.
func (b bench) through(dial dialFunc) *bench {
	s := *b.service
	s.dial, b.service = dial, &s
	return &b
}

// maxDials is the number of clients that connect concurrently.
const maxDials = 16

// dial creates n clients.
func (b *bench) dial(ctx context.Context, n int) (clients []client, closeAll func(), err error) {
	closeAll = func() {
		var wg sync.WaitGroup
		for _, c := range clients {
			wg.Go(c.close)
		}
		wg.Wait()
	}
	all, errs, free := make([]client, n), make([]error, n), make(chan struct{}, maxDials)
	var wg sync.WaitGroup
	for i := range n {
		free <- struct{}{}
		wg.Go(func() {
			all[i], errs[i] = b.service.dial(ctx, i)
			<-free
		})
	}
	wg.Wait()
	for i, c := range all {
		if errs[i] == nil {
			clients = append(clients, c)
		}
	}
	if err := errors.Join(errs...); err != nil {
		closeAll()
		return nil, nil, fmt.Errorf("connecting the clients: %w", err)
	}
	return clients, closeAll, nil
}

// window is the measured period, which follows the warm-up.
type window struct {
	open, over atomic.Bool
	took       time.Duration
	serverCPU  time.Duration
	clientCPU  time.Duration
}

// watch waits for the warm-up, opens the window, and closes it when the time is up.
func (b *bench) watch(ctx context.Context, w *window) {
	pause(ctx, b.warmUp)
	server, own, begun := b.host.cpu(), ownCPU(), time.Now()
	w.open.Store(true)
	pause(ctx, b.time)
	w.open.Store(false)
	w.over.Store(true)
	w.took, w.serverCPU, w.clientCPU = time.Since(begun), b.host.cpu()-server, ownCPU()-own
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// record holds one client's results.
type record struct {
	times *hdrhistogram.Histogram
	n     int64
	err   error
}

func newRecords(n int) []record {
	all := make([]record, n)
	for i := range all {
		all[i].times = hdrhistogram.New(100, int64(time.Hour), 3)
	}
	return all
}

func (r *record) add(d time.Duration) {
	r.n++
	_ = r.times.RecordValue(min(int64(d), int64(time.Hour)))
}

// sum merges the records, and returns the highest and lowest count of any client.
func sum(all []record) (total record, most, least int64) {
	total.times = hdrhistogram.New(100, int64(time.Hour), 3)
	least = all[0].n
	for _, r := range all {
		total.times.Merge(r.times)
		total.n += r.n
		total.err = errors.Join(total.err, r.err)
		most, least = max(most, r.n), min(least, r.n)
	}
	return total, most, least
}

func milliseconds(ns int64) float64 { return float64(ns) / 1e6 }

// per returns d divided by n, in microseconds.
func per(d time.Duration, n int64) float64 {
	return float64(d.Nanoseconds()) / 1e3 / float64(max(n, 1))
}

// namesPerClient is small because ZooKeeper keeps a node for every lock name forever.
const namesPerClient = 100

// cycles measures acquire/release cycles with n clients on uncontended locks.
func (b *bench) cycles(ctx context.Context, n int) (*cycleRun, error) {
	return monitored(ctx, b.monitor, func() (*cycleRun, error) { return b.cyclesOnce(ctx, n) })
}

func (b *bench) cyclesOnce(ctx context.Context, n int) (*cycleRun, error) {
	clients, closeAll, err := b.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	var w window
	records := newRecords(n)
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() { records[i].err = runCycles(ctx, c, i, &w, &records[i]) })
	}
	b.watch(ctx, &w)
	wg.Wait()
	total, _, _ := sum(records)
	return &cycleRun{
		Clients: n, PerSecond: float64(total.n) / w.took.Seconds(),
		ServerCPU: per(w.serverCPU, total.n), ClientCPU: per(w.clientCPU, total.n),
		P50: milliseconds(total.times.ValueAtQuantile(50)), P99: milliseconds(total.times.ValueAtQuantile(99)),
	}, total.err
}

func runCycles(ctx context.Context, c client, id int, w *window, r *record) error {
	for n := 0; !w.over.Load(); n++ {
		begun := time.Now()
		lock, err := c.lock(ctx, fmt.Sprintf("cycle-%d-%d", id, n%namesPerClient))
		if err != nil {
			return fmt.Errorf("lock: %w", err)
		}
		took := time.Since(begun)
		if err := lock.unlock(ctx); err != nil {
			return fmt.Errorf("unlock: %w", err)
		}
		if w.open.Load() {
			r.add(took)
		}
	}
	return nil
}

// handoff passes one lock around among n clients. A hand-off lasts from the start of a release
// until another client has the lock. If the same client acquires it again, that counts as a grant
// but not as a hand-off.
func (b *bench) handoff(ctx context.Context, n int) (*handoffRun, error) {
	return monitored(ctx, b.monitor, func() (*handoffRun, error) { return b.handoffOnce(ctx, n) })
}

func (b *bench) handoffOnce(ctx context.Context, n int) (*handoffRun, error) {
	clients, closeAll, err := b.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	var (
		w       window
		wg      sync.WaitGroup
		t       = &turns{start: time.Now()}
		records = newRecords(n)
	)
	for i, c := range clients {
		wg.Go(func() {
			for !w.over.Load() && records[i].err == nil {
				records[i].err = t.take(ctx, c, "handoff", int64(i)+1, &w, &records[i])
			}
		})
	}
	b.watch(ctx, &w)
	wg.Wait()
	total, most, least := sum(records)
	handoffs := total.times.TotalCount()
	return &handoffRun{
		PerSecond: float64(handoffs) / w.took.Seconds(), ServerCPU: per(w.serverCPU, handoffs),
		P50: milliseconds(total.times.ValueAtQuantile(50)), P99: milliseconds(total.times.ValueAtQuantile(99)), Most: most, Least: least,
	}, total.err
}

// turns tracks the latest holder of the contended lock. Only the holder writes to it.
type turns struct {
	start    time.Time
	released atomic.Int64 // when it started to release, in nanoseconds since start
	holder   atomic.Int64 // 0 before the first grant
}

// take waits for the lock, records the time of the hand-off, and releases the lock.
func (t *turns) take(ctx context.Context, c client, name string, id int64, w *window, r *record) error {
	lock, err := c.lock(ctx, name)
	if err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	now := time.Since(t.start)
	before, last := time.Duration(t.released.Swap(int64(now))), t.holder.Swap(id)
	if w.open.Load() {
		if r.n++; last != 0 && last != id {
			_ = r.times.RecordValue(int64(max(now-before, 1)))
		}
	}
	if err := lock.unlock(ctx); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return nil
}

// median returns the median, or the lower of the two middle values. It returns 0 for no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[(len(sorted)-1)/2]
}
