package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// stalls is the latency of the probe's acquire/release cycles, in milliseconds.
type stalls struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

// span is a period of time.
type span struct{ from, to time.Time }

func (s span) took() time.Duration { return s.to.Sub(s.from) }

func (s span) overlaps(o span) bool { return s.from.Before(o.to) && o.from.Before(s.to) }

// probe measures the latency of one more client, which acquires and releases its own lock while
// work runs.
func (s *scaleServer) probe(ctx context.Context, work func() error) (stalls, error) {
	cycles, err := s.probeCycles(ctx, work)
	slices.SortFunc(cycles, func(a, b span) int { return cmp.Compare(a.took(), b.took()) })
	at := func(q float64) float64 {
		if len(cycles) == 0 {
			return 0
		}
		return ms(cycles[min(int(q*float64(len(cycles))), len(cycles)-1)].took())
	}
	return stalls{at(.5), at(.99), at(1)}, err
}

// probeCycles returns the periods of the probe's cycles while work runs.
func (s *scaleServer) probeCycles(ctx context.Context, work func() error) (cycles []span, err error) {
	c, err := s.dialOne(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	var over atomic.Bool
	var probeErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		for !over.Load() && probeErr == nil {
			begun := time.Now()
			probeErr = cycleOne(c, "probe")
			cycles = append(cycles, span{begun, time.Now()})
		}
	})
	err = work()
	over.Store(true)
	wg.Wait()
	return cycles, errors.Join(err, probeErr)
}

func ms(d time.Duration) float64 { return float64(d) / 1e6 }

// The effect of snapshots is observed for stallsPeriods times the duration of a measurement.
// stallsLog is the amount of Raft log that triggers a snapshot, chosen so that one is written every
// few seconds.
const (
	stallsPeriods = 24
	stallsLog     = "6MiB"
)

// snapshotStalls holds the probe's longest cycle during each snapshot, and during each equally long
// period between snapshots, in milliseconds.
type snapshotStalls struct {
	Seconds float64   `json:"seconds"` // mean duration of a snapshot
	With    []float64 `json:"with_ms"`
	Without []float64 `json:"without_ms"`
}

func (s *scaleServer) probeSnapshots(ctx context.Context, n int) (*snapshotStalls, error) {
	s.awaitQuiet(ctx)
	seen := s.snapshotTimes()
	begun := time.Now()
	cycles, err := s.probeCycles(ctx, func() error {
		_, err := s.during(stallsPeriods*s.time, n, renewOne)
		return err
	})
	snapshots := seen()
	if err != nil || len(snapshots) == 0 {
		return nil, err
	}
	return longestCycles(cycles, snapshots, span{begun, time.Now()}), nil
}

// stallsTail extends a snapshot to include the log truncation that follows it.
const stallsTail = 100 * time.Millisecond

// longestCycles compares the snapshots with the rest of the period all.
func longestCycles(cycles, snapshots []span, all span) *snapshotStalls {
	r := &snapshotStalls{}
	var sum time.Duration
	for i := range snapshots {
		snapshots[i].to = snapshots[i].to.Add(stallsTail)
		sum += snapshots[i].took()
		r.With = append(r.With, longest(cycles, snapshots[i]))
	}
	length := sum / time.Duration(len(snapshots))
	r.Seconds = (length - stallsTail).Seconds()
	for w := (span{all.from, all.from.Add(length)}); !w.to.After(all.to); {
		if i := slices.IndexFunc(snapshots, w.overlaps); i >= 0 {
			w = span{snapshots[i].to, snapshots[i].to.Add(length)}
			continue
		}
		r.Without = append(r.Without, longest(cycles, w))
		w = span{w.to, w.to.Add(length)}
	}
	return r
}

// longest returns the duration of the longest cycle that overlaps w, in milliseconds.
func longest(cycles []span, w span) (most float64) {
	for _, p := range cycles {
		if p.overlaps(w) {
			most = max(most, ms(p.took()))
		}
	}
	return most
}

// snapshotTimes starts recording when snapshots are written. The returned function stops it and
// returns the completed snapshots.
func (s *scaleServer) snapshotTimes() func() []span {
	var spans []span
	over, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		begun := time.Time{}
		for {
			select {
			case <-over:
				return
			case now := <-time.After(2 * time.Millisecond):
				switch writing := s.snapshotting(); {
				case writing && begun.IsZero():
					begun = now
				case !writing && !begun.IsZero():
					spans, begun = append(spans, span{begun, now}), time.Time{}
				}
			}
		}
	}()
	return func() []span {
		close(over)
		<-ended
		return spans
	}
}
