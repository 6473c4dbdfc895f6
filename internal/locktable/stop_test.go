package locktable

import (
	"fmt"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// These tests cover what the scripts in testdata/stopping cannot show.

func keyOf(name string) Key {
	key, _ := ParseKey(pad(name))
	return key
}

func TestFencingChecksRejectAStoppingLease(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire a db shared ttl=10; acquire b db shared ttl=10; break db stop only-token=2")
	if valid, held := table.Newest("db", 0), table.NewestHeld("db", 0); valid != 1 || held != 2 {
		t.Errorf("the newest valid token is %d and the newest held one %d, want 1 and 2", valid, held)
	}
}

func TestOnlyAnyKeyDescribesAStoppingLease(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire a db ttl=10; break db stop token=1 owner=ops reason=hangs")

	if _, isKnown := table.Key(keyOf("a")); isKnown {
		t.Error("Key describes the lease")
	}
	if info, _ := table.AnyKey(keyOf("a")); info.Lock != "db" {
		t.Errorf("AnyKey returns %+v", info)
	}
	if by, reason, _ := table.Broken(keyOf("a")); by != "ops" || reason != "hangs" {
		t.Errorf("Broken returns %q and %q", by, reason)
	}
}

func TestTaskReportShowsAStoppingClaim(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "task claim a report ttl=10; task forget report stop token=1")
	if report, _ := table.TaskReport("report"); report.Stopping == nil || !report.Stopping.DeletesTask {
		t.Errorf("got the mark %+v, want one that deletes the task", report.Stopping)
	}
}

// Clients take a listing with fewer keys than the count to be truncated, and draw no conclusion from it.
func TestSessionCountsNoStoppingLeaseBeyondTheListing(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "session open s ttl=10; acquire a one session=s; acquire b set=two,three session=s; break two stop token=2")
	if info, _ := table.Session(keyOf("s"), 1); info.NumKeys != 1 || len(info.Keys) != 1 {
		t.Errorf("got %d of %d keys, want 1 of 1", len(info.Keys), info.NumKeys)
	}
}

// The lost cluster cannot have renewed what was stopping in its backup. It may have renewed a session
// whose client had not been told yet.
func TestRestoreOfABackupRenewsNothingThatIsStopping(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, `session open s ttl=10; acquire a ended session=s; end-sessions
		session open t ttl=10; acquire b told session=t; acquire c untold session=t; acquire d private ttl=10
		break told stop token=9; break untold stop token=9; break private stop token=9; renew b`)
	table.Apply(Time(4*time.Second), nil)

	restored, err := snapshotRestore(table)
	if err != nil {
		t.Fatal(err)
	}
	restored.RenewAll()
	for name, seconds := range map[string]time.Duration{"ended": 10, "told": 10, "untold": 14, "private": 10} {
		if got := restored.Summary(name); !got.Stopping || got.Deadline != Time(seconds*time.Second) {
			t.Errorf("%s: got %+v, want a stopping lease until %d s", name, got, seconds)
		}
	}
}

// BenchmarkStopAmongWaiters stops the holder of a lock with a long queue, and then each successor, until
// the queue is empty. The time per lease should be about the same at both sizes. Run it with
// -benchtime 1x.
func BenchmarkStopAmongWaiters(b *testing.B) {
	request := func(int) *command.Acquire { return &command.Acquire{Name: "db", Wait: -1} }
	for _, waiters := range []int{1250, 5000} {
		b.Run(fmt.Sprint(waiters), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				table := newTable(benchSettings())
				fill(b, table, 1, Granted, request)
				fill(b, table, waiters, Waiting, request)
				b.StartTimer()

				for holder := table.Summary("db"); holder.Holders > 0; holder = table.Summary("db") {
					table.Apply(0, []*command.Command{
						command.FromBreak(&command.Break{Name: "db", OnlyToken: holder.Token, Reason: "it hangs", Stop: true}),
						command.FromRelease(&command.Release{Key: holder.Key.Reveal()}),
					})
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*waiters), "ns/lease")
		})
	}
}
