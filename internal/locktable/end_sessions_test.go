package locktable

import (
	"fmt"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// endSessionsBatch applies one batch of an EndSessions for the access token "ci".
func endSessionsBatch(table *Table, cursor string, now bool) (Outcome, []Event) {
	cmd := command.FromEndSessions(&command.EndSessions{AccessToken: "ci", After: cursor, Now: now})
	outcomes, events := table.Apply(table.Now(), []*command.Command{cmd})
	return outcomes[0], events
}

// ownLocks makes requests of an access token for one lock each.
func ownLocks(accessToken string) func(i int) *command.Acquire {
	return func(i int) *command.Acquire {
		return &command.Acquire{Name: fmt.Sprintf("job/%06d", i), Wait: -1, Owner: Verified(accessToken, "")}
	}
}

func TestEndSessionsSparesOtherAccessTokens(t *testing.T) {
	table := newTable(testSettings())
	fill(t, table, 1, Granted, ownLocks("ci"))
	fill(t, table, 1, Waiting, ownLocks("ci"))
	fill(t, table, 1, Waiting, ownLocks("web"))
	apply(t, table, "acquire a db ttl=10; session open s ttl=10; task claim c report ttl=10")

	if outcome, _ := endSessionsBatch(table, "", true); outcome.Released != 2 {
		t.Errorf("ended %d sessions, want 2", outcome.Released)
	}
	if stats := table.Stats(); stats.Holders != 2 || stats.Sessions != 1 || stats.Running != 1 {
		t.Errorf("got %+v, want the lease of web and everything without an access token", stats)
	}
}

// A session belongs to the access token that has opened it, even if others have used it since.
func TestEndSessionsCoversClaimsOfOthersInItsSessions(t *testing.T) {
	table := newTable(testSettings())
	open := &command.OpenSession{Id: pad("s"), Ttl: int64(time.Minute), Owner: Verified("ci", "")}
	table.Apply(0, []*command.Command{command.FromOpenSession(open)})
	apply(t, table, "acquire h busy ttl=10")
	for name, want := range map[string]Code{"free": Granted, "busy": Waiting} {
		fill(t, table, 1, want, func(int) *command.Acquire {
			return &command.Acquire{Name: name, Session: pad("s"), Wait: -1, Owner: Verified("web", "")}
		})
	}

	endSessionsBatch(table, "", false)
	if err := table.CheckInvariants(); err != nil {
		t.Fatal(err)
	}
	if !table.Summary("free").Stopping || table.Stats().Waiters != 0 {
		t.Errorf("got %+v and %+v, want a stopping lease and no waiter", table.Summary("free"), table.Stats())
	}
}

// The waiters of all batches must have gone before the first lock is freed.
func TestEndSessionsWorksInBoundedBatches(t *testing.T) {
	const locks = maxBatch/2 + 10 // each costs a step, and so does its holder or waiter
	table := newTable(benchSettings())
	fill(t, table, locks, Granted, ownLocks("ci"))
	fill(t, table, locks, Waiting, ownLocks("ci"))

	ended, batches := 0, 0
	for cursor := ""; batches == 0 || cursor != ""; batches++ {
		outcome, events := endSessionsBatch(table, cursor, true)
		if len(events) > maxBatch/2 {
			t.Fatalf("one batch has %d events", len(events))
		}
		ended += outcome.Released
		cursor = outcome.Cursor()
	}

	stats := table.Stats()
	if ended != 2*locks || batches != 3 || stats.Locks != 0 {
		t.Errorf("ended %d sessions in %d batches, and left %d locks; want %d in 3, and none", ended, batches, stats.Locks, 2*locks)
	}
	if stats.LastToken != locks {
		t.Errorf("%d waiters were granted a lock", stats.LastToken-locks)
	}
}

// The steps decide where a batch ends, so every release must count them alike (S14).
func TestEndSessionsCountsAStepForEachClaimOfASetOrSession(t *testing.T) {
	table := newTable(testSettings())
	open := &command.OpenSession{Id: pad("s"), Ttl: int64(time.Minute), Owner: Verified("ci", "")}
	table.Apply(0, []*command.Command{command.FromOpenSession(open)})
	apply(t, table, "acquire k set=a,b session=s")

	for pass, want := range map[int]int{
		passLeases:         6, // two locks, their holders, and the members of the set
		passSharedSessions: 3, // the session and its claims
	} {
		sweep := sessionSweep{Table: table, cmd: &command.EndSessions{AccessToken: "ci"}}
		if sweep.runPass(pass, ""); sweep.steps != want {
			t.Errorf("pass %d took %d steps, want %d", pass, sweep.steps, want)
		}
	}
}

// Below level 12, a batch returns the ID of its last session, and has skipped all private leases.
func TestEndSessionsStartsAgainAfterTheVersionHasRisen(t *testing.T) {
	table := New(benchSettings())
	apply(t, table, "raise 11")
	fill(t, table, 1, Granted, ownLocks("ci"))
	for i := range maxBatch {
		table.Apply(0, []*command.Command{command.FromOpenSession(&command.OpenSession{Id: sessionID(i), Ttl: 1e9})})
	}

	first, _ := endSessionsBatch(table, "", false)
	if first.Cursor() == "" || table.Summary("job/000000").Stopping {
		t.Fatalf("got the cursor %q, want one that has not reached the lease", first.Cursor())
	}
	apply(t, table, "raise 12")
	endSessionsBatch(table, first.Cursor(), false)
	if !table.Summary("job/000000").Stopping {
		t.Error("the lease is not stopping")
	}
}

// Clients choose session IDs, so a cursor from below level 12 can look like the number of a pass.
func TestEndSessionsTakesNoSessionIDForAPass(t *testing.T) {
	table := newTable(testSettings())
	fill(t, table, 1, Granted, ownLocks("ci"))

	endSessionsBatch(table, fmt.Sprintf("%032d", passSharedSessions), false)
	if !table.Summary("job/000000").Stopping {
		t.Error("the lease is not stopping")
	}
}

// What a batch has stopped is still in the table, and the next batch must not count it again.
func TestEndSessionsContinuesAfterItsCursor(t *testing.T) {
	table := newTable(testSettings())
	fill(t, table, 2, Granted, ownLocks("ci"))
	open := &command.OpenSession{Id: pad("s"), Ttl: int64(time.Minute), Owner: Verified("ci", "")}
	table.Apply(0, []*command.Command{command.FromOpenSession(open)})

	if outcome, _ := endSessionsBatch(table, fmt.Sprint(passSharedSessions, ":", pad("s")), false); outcome.Released != 0 {
		t.Errorf("ended %d sessions after the last one", outcome.Released)
	}
	if outcome, _ := endSessionsBatch(table, fmt.Sprint(passLeases, ":job/000000"), false); outcome.Released != 2 {
		t.Errorf("ended %d sessions, want the second lease and the shared session", outcome.Released)
	}
}

// BenchmarkEndSessions ends the leases of an access token at two sizes. The time per lease should be
// about the same, and no batch should block the table for much more than 100 ms. Run it with
// -benchtime 1x.
func BenchmarkEndSessions(b *testing.B) {
	for _, now := range []bool{false, true} {
		for _, leases := range []int{25_000, 100_000} {
			b.Run(fmt.Sprintf("now=%t/%d", now, leases), func(b *testing.B) {
				var longest time.Duration
				batches := 0
				for range b.N {
					b.StopTimer()
					table := newTable(benchSettings())
					fill(b, table, leases, Granted, ownLocks("ci"))
					b.StartTimer()

					for cursor, isFirst := "", true; isFirst || cursor != ""; isFirst = false {
						start := time.Now()
						outcome, _ := endSessionsBatch(table, cursor, now)
						longest = max(longest, time.Since(start))
						cursor = outcome.Cursor()
						batches++
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*leases), "ns/lease")
				b.ReportMetric(float64(batches)/float64(b.N), "batches")
				b.ReportMetric(longest.Seconds()*1000, "ms/longest-batch")
			})
		}
	}
}
