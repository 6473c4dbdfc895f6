package loadgen

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Histograms cover 100 ns to one hour, with three significant digits.
const (
	finest    = 100 // ns
	longest   = int64(time.Hour)
	digits    = 3
	maxShards = 8 // A histogram takes about 200 KiB, and sharing one has no measurable cost.
)

// recorder collects the results of a phase. Workers record all the time, but operations outside the
// period between begin and end are only counted. A worker's ID selects its shard.
type recorder struct {
	series     []string
	shards     []shard
	served     []int64 // operations per worker; guarded by the mutex of the worker's shard
	unmeasured atomic.Int64
}

type shard struct {
	mu     sync.Mutex // guards the fields below
	counts bool
	ops    int64
	times  []*hdrhistogram.Histogram
	errors map[string]int64
	_      [64]byte // padding against false sharing
}

// newRecorder returns a recorder with one latency histogram per series. The first series, if any,
// times the whole operation. Workers with an ID of workers or more are excluded from the fairness
// figures.
func newRecorder(workers int, series ...string) *recorder {
	r := &recorder{
		series: series,
		shards: make([]shard, min(workers, maxShards)),
		served: make([]int64, workers),
	}

	for i := range r.shards {
		shard := &r.shards[i]
		shard.errors = map[string]int64{}
		for range series {
			shard.times = append(shard.times, newHistogram())
		}
	}
	return r
}

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(finest, longest, digits) }

// begin and end delimit the measured period.
func (r *recorder) begin() { r.count(true) }
func (r *recorder) end()   { r.count(false) }

func (r *recorder) count(on bool) {
	for i := range r.shards {
		r.shards[i].mu.Lock()
		r.shards[i].counts = on
		r.shards[i].mu.Unlock()
	}
}

// operation records a successful operation, with its latency in each series. A negative latency is
// skipped.
func (r *recorder) operation(worker int, took ...time.Duration) {
	shard := &r.shards[worker%len(r.shards)]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	if !shard.counts {
		r.unmeasured.Add(1)
		return
	}

	shard.ops++
	if worker < len(r.served) {
		r.served[worker]++
	}

	for i, latency := range took {
		if latency >= 0 {
			// cannot fail within the bounds
			_ = shard.times[i].RecordValue(min(max(int64(latency), finest), longest))
		}
	}
}

// failed records a failed operation.
func (r *recorder) failed(worker int, code string) {
	shard := &r.shards[worker%len(r.shards)]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	if shard.counts {
		shard.errors[code]++
	}
}

// sum returns the results so far.
func (r *recorder) sum() (ops int64, times []*hdrhistogram.Histogram, errors map[string]int64) {
	errors = map[string]int64{}
	for range r.series {
		times = append(times, newHistogram())
	}

	for i := range r.shards {
		shard := &r.shards[i]
		shard.mu.Lock()
		ops += shard.ops
		for k, histogram := range shard.times {
			times[k].Merge(histogram)
		}
		for code, n := range shard.errors {
			errors[code] += n
		}
		shard.mu.Unlock()
	}
	return ops, times, errors
}

// total returns the number of operations and errors so far, including operations outside the
// measured period.
func (r *recorder) total() int64 {
	total := r.unmeasured.Load()
	for i := range r.shards {
		shard := &r.shards[i]
		shard.mu.Lock()
		total += shard.ops
		for _, failures := range shard.errors {
			total += failures
		}
		shard.mu.Unlock()
	}
	return total
}

// extremes returns the highest and lowest number of operations that any worker has completed.
func (r *recorder) extremes() (most, least int64) {
	for i := range r.served {
		shard := &r.shards[i%len(r.shards)]
		shard.mu.Lock()
		served := r.served[i]
		shard.mu.Unlock()
		if most = max(most, served); i == 0 || served < least {
			least = served
		}
	}
	return most, least
}
