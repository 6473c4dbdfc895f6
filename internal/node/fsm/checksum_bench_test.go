package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// BenchmarkChecksum reports the share of a core that the checksums take. Run it with -cpu 1, so that
// the time includes garbage collection.
func BenchmarkChecksum(b *testing.B) {
	for _, locks := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(locks), func(b *testing.B) {
			table := locktable.New(locktable.DefaultSettings())
			table.Apply(1, []*command.Command{command.FromRaise(&command.Raise{Version: command.Version})})
			for entry := range slices.Chunk(acquires(locks, ""), 100) {
				table.Apply(1, entry)
			}
			for b.Loop() {
				table.Hash()
			}
			interval := time.Duration(checksumInterval(table)).Seconds()
			b.ReportMetric(interval, "interval-s")
			b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/interval, "%core")
		})
	}
}
