package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// BenchmarkStoreLogs compares appending one 4 KiB entry with a plain write and fdatasync of the
// same size. The "x-plain" metric is the ratio of the two.
func BenchmarkStoreLogs(b *testing.B) {
	s, err := Open(Options{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	f, err := os.Create(filepath.Join(b.TempDir(), "plain"))
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	data := bytes.Repeat([]byte("x"), 4<<10)
	var ours, plain time.Duration
	b.ReportAllocs()
	for i := range b.N {
		start := time.Now()
		if err := s.Log().StoreLogs([]*raft.Log{{Index: uint64(i) + 1, Term: 1, Data: data}}); err != nil {
			b.Fatal(err)
		}
		between := time.Now()
		if _, err := f.Write(data); err != nil {
			b.Fatal(err)
		}
		if err := fdatasync(f); err != nil {
			b.Fatal(err)
		}
		ours += between.Sub(start)
		plain += time.Since(between)
	}
	b.ReportMetric(float64(ours)/float64(plain), "x-plain")
	b.ReportMetric(float64(ours.Microseconds())/float64(b.N), "µs/append")
}

// BenchmarkRotation shows what rotations add to the latency of appends, with segments of the
// default size. "x-append" is the median append that rotates over the median of the others.
// "x-p99", "x-p99.9" and "x-mean" compare all appends with those that do not rotate. Run it
// for long enough to fill several segments: -benchtime 20s.
func BenchmarkRotation(b *testing.B) {
	for _, size := range []int{1 << 10, 16 << 10, 256 << 10} { // 256 KiB is the largest batch of commands
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			s, data := mustOpen(b, Options{Dir: b.TempDir()}), bytes.Repeat([]byte("x"), size)
			var rotating, others []time.Duration
			for index := uint64(1); b.Loop(); index++ {
				nextID, start := s.wal.nextID, time.Now()
				must(b, s.Log().StoreLog(&raft.Log{Index: index, Term: 1, Data: data}))
				if took := time.Since(start); s.wal.nextID == nextID {
					others = append(others, took)
				} else if rotating = append(rotating, took); len(rotating)%4 == 0 { // as after a snapshot
					must(b, s.Log().DeleteRange(0, index-1))
				}
			}
			if len(rotating) == 0 {
				b.Skip("no segment was filled; raise -benchtime")
			}
			all := slices.Concat(rotating, others)
			b.ReportMetric(float64(len(all))/float64(len(rotating)), "appends/rotation")
			b.ReportMetric(quantile(rotating, 0.5)/quantile(others, 0.5), "x-append")
			b.ReportMetric(quantile(all, 0.99)/quantile(others, 0.99), "x-p99")
			b.ReportMetric(quantile(all, 0.999)/quantile(others, 0.999), "x-p99.9")
			b.ReportMetric(mean(all)/mean(others), "x-mean")
		})
	}
}

func quantile(d []time.Duration, q float64) float64 {
	return float64(slices.Sorted(slices.Values(d))[int(q*float64(len(d)))])
}

func mean(d []time.Duration) (m float64) {
	for _, each := range d {
		m += float64(each) / float64(len(d))
	}
	return m
}
