package locktable

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// fill applies n commands, and fails unless each has the outcome want.
func fill(tb testing.TB, t *Table, n int, want Code, cmd func(i int) *command.Acquire) {
	tb.Helper()
	for i := range n {
		a := cmd(i)
		a.Key = benchKey(int(t.grants.LastSeq()) + 1)
		if a.GetSession() == "" && a.GetTtl() == 0 {
			a.Ttl = int64(time.Hour)
		}
		if outs, _ := t.Apply(t.Now(), []*command.Command{command.FromAcquire(a)}); outs[0].Code != want {
			tb.Fatalf("acquire %d: got %s", i, showOutcome(outs[0]))
		}
	}
}

// wideSet returns 64 semaphores, of each of which take permits are requested.
func wideSet(take uint32) (set []*command.SetMember) {
	for i := range defaultMaxSet {
		set = append(set, &command.SetMember{Name: fmt.Sprintf("m%02d", i), Slots: defaultMaxSlots, Take: take})
	}
	return set
}

// fillFiles holds n locks below "t/".
func fillFiles(tb testing.TB, t *Table, n int, want Code) {
	fill(tb, t, n, want, func(i int) *command.Acquire { return &command.Acquire{Name: fmt.Sprintf("t/%06d", i), Wait: -1} })
}

// BenchmarkWorstCase measures the most expensive single commands that the default limits allow. The
// table serves no other command meanwhile, so each should stay around 100 ms or less. Run it with
// -benchtime 1x: the setup takes much longer than the command.
//
// It also runs each of the workloads at two sizes. Their time per item should be about the same.
func BenchmarkWorstCase(b *testing.B) {
	const sets = MaxFanOut / defaultMaxSet
	for _, c := range []struct {
		name, command string
		setup         func(b *testing.B, t *Table)
	}{
		{"break wide sets with numbered permits", "break m00 token=9999999", func(b *testing.B, t *Table) {
			fill(b, t, 999, Granted, func(int) *command.Acquire { return &command.Acquire{Set: wideSet(MaxNumbered)} })
		}},
		{"stop wide sets with numbered permits", "break m00 stop token=9999999", func(b *testing.B, t *Table) {
			fill(b, t, 999, Granted, func(int) *command.Acquire { return &command.Acquire{Set: wideSet(MaxNumbered)} })
		}},
		{"resume wide sets", "limit m00 1000000", func(b *testing.B, t *Table) {
			apply(b, t, "limit m00 pause")
			fill(b, t, sets, Waiting, func(int) *command.Acquire { return &command.Acquire{Set: wideSet(1), Wait: -1} })
		}},
		{"evict wide sets", "limit m00 1", func(b *testing.B, t *Table) {
			apply(b, t, "limit m00 pause")
			fill(b, t, sets, Waiting, func(int) *command.Acquire { return &command.Acquire{Set: wideSet(2), Wait: -1} })
		}},
		{"release to a queue of readers", "release w", func(b *testing.B, t *Table) {
			apply(b, t, "acquire w db ttl=9")
			fill(b, t, defaultMaxWaiters, Waiting, func(int) *command.Acquire { return &command.Acquire{Name: "db", Mode: Shared, Wait: -1} })
		}},
		{"end a full session", "session end s", func(b *testing.B, t *Table) {
			apply(b, t, "session open s ttl=9")
			fill(b, t, defaultMaxKeys, Granted, func(i int) *command.Acquire { return &command.Acquire{Name: fmt.Sprint(i), Session: pad("s")} })
		}},
		{"reset a batch of rate limits", "reset *", func(b *testing.B, t *Table) {
			fill(b, t, maxBatch, Granted, func(i int) *command.Acquire { return &command.Acquire{Name: fmt.Sprint(i), Slots: 1, Per: 1e12} })
		}},
		{"queue the largest tree", "acquire t t/ tree=1 ttl=9 wait=9", func(b *testing.B, t *Table) {
			fillFiles(b, t, MaxLocksBelow, Granted)
			fillFiles(b, t, MaxLocksBelow, Waiting)
			fillFiles(b, t, MaxLocksBelow, Waiting)
		}},
		{"release a tree over many waiters", "release t", func(b *testing.B, t *Table) {
			apply(b, t, "acquire t t/ tree=1 ttl=9")
			fillFiles(b, t, MaxLocksBelow, Waiting)
		}},
		{"cancel queued trees over many waiters", "session end s", func(b *testing.B, t *Table) {
			apply(b, t, "session open s ttl=9; acquire t t/ tree=1 ttl=9")
			fill(b, t, MaxTreeWaiters, Waiting, func(int) *command.Acquire {
				return &command.Acquire{Name: "t/", Tree: true, Session: pad("s"), Wait: -1}
			})
			fillFiles(b, t, MaxLocksBelow, Waiting)
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				t := newTable(DefaultSettings())
				c.setup(b, t)
				runtime.GC()
				b.StartTimer()
				if o, events := apply(b, t, c.command); len(events) == 0 {
					b.Fatalf("got %s and no events", showOutcome(o))
				}
			}
		})
	}
	for _, w := range workloads {
		for _, n := range []int{w.largest / 10, w.largest} {
			b.Run(fmt.Sprintf("%s/n=%d", w.name, n), func(b *testing.B) {
				for range b.N {
					b.StopTimer()
					t := newTable(DefaultSettings())
					w.setup(b, t, n)
					runtime.GC()
					b.StartTimer()
					w.run(b, t, n)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/item")
			})
		}
	}
}

// BenchmarkMassExpiry measures how long the table is blocked when 100,000 leases expire in one
// entry, as they can after a restore.
func BenchmarkMassExpiry(b *testing.B) {
	for range b.N {
		b.StopTimer()
		t := newTable(DefaultSettings())
		fillFiles(b, t, 100_000, Granted)
		runtime.GC()
		b.StartTimer()

		t.Apply(Time(2*time.Hour), nil)
		if holders := t.Stats().Holders; holders != 0 {
			b.Fatalf("%d leases have not expired", holders)
		}
	}
}

// BenchmarkTreeDrain reports the cost per lock of releasing all locks below a waiting tree.
func BenchmarkTreeDrain(b *testing.B) {
	for _, n := range []int{MaxLocksBelow / 10, MaxLocksBelow} {
		b.Run(fmt.Sprint("locks=", n), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				t := newTable(DefaultSettings())
				fillFiles(b, t, n, Granted)
				b.StartTimer()
				apply(b, t, "acquire t t/ tree=1 ttl=9 wait=9")
				for i := range n {
					t.Apply(0, []*command.Command{command.FromRelease(&command.Release{Key: benchKey(i + 1)})})
				}
				if s := t.Stats(); s.Holders != 1 || s.Waiters != 0 {
					b.Fatalf("got %+v, want the tree to be granted", s)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/lock")
		})
	}
}
