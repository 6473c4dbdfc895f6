package locktable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// leaseCommands acquire and release a lock. identity is empty for a client without an access token.
func leaseCommands(key int, name, identity, owner string) []*command.Command {
	return []*command.Command{
		command.FromAcquire(&command.Acquire{Name: name, Key: benchKey(key), Ttl: int64(time.Minute), Owner: Verified(identity, owner)}),
		command.FromRelease(&command.Release{Name: name, Key: benchKey(key)}),
	}
}

func restoredCopy(t *testing.T, table *Table) *Table {
	t.Helper()
	data, err := snapshotBytes(table.Snapshot(), 10)
	if err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

func TestVictimOfAFullHistory(t *testing.T) {
	long := strings.Repeat("x", 60)
	// The history has room for 3 leases and 100 bytes. The nth lease ends at second n, and has
	// fencing token n.
	for _, test := range []struct {
		name   string
		level  uint32
		leases []string // identity/owner
		kept   []uint64
		cut    time.Duration
	}{
		{"room for all", 12, []string{"a/", "b/", "b/"}, []uint64{3, 2, 1}, 0},
		{"the oldest of the largest share", 12, []string{"a/", "b/", "b/", "b/"}, []uint64{4, 3, 1}, 2 * time.Second},
		{"another client's lease displaces it too", 12, []string{"a/", "b/", "b/", "c/"}, []uint64{4, 3, 1}, 2 * time.Second},
		{"a tie goes by name", 12, []string{"b/", "b/", "a/", "a/"}, []uint64{4, 2, 1}, 3 * time.Second},
		{"the lock's newest lease", 12, []string{"b/", "c/", "d/", "a/"}, []uint64{3, 2, 1}, 4 * time.Second},
		{"the cut never goes back", 12, []string{"b/", "c/", "d/", "a/", "e/"}, []uint64{5, 3, 2}, 4 * time.Second},
		{"clients without an access token", 12, []string{"a/", "/ann", "/bob", "b/"}, []uint64{4, 3, 1}, 2 * time.Second},
		{"identities of one access token", 12, []string{"a/", "ci one/", "ci two/", "b/"}, []uint64{4, 3, 1}, 2 * time.Second},
		{"most text, not most leases", 12, []string{"a/" + long[:20], "b/" + long, "a/" + long[:20]}, []uint64{3, 1}, 2 * time.Second},
		{"most leases, not most text", 12, []string{"a/" + long, "b/", "b/", "b/"}, []uint64{4, 3, 1}, 2 * time.Second},
		{"the oldest of all in version 11", 11, []string{"a/", "b/", "b/", "b/"}, []uint64{4, 3, 2}, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			settings := benchSettings()
			settings.MaxHistory = 3
			settings.MaxTextBytes = 8 * 100
			table := New(settings)
			table.raiseLevel(test.level)
			for i, lease := range test.leases {
				identity, owner, _ := strings.Cut(lease, "/")
				table.Apply(Time(i+1)*Time(time.Second), leaseCommands(i, "db", identity, owner))
				table = restoredCopy(t, table)
			}

			var kept []uint64
			for _, hold := range table.History("db", 10) {
				kept = append(kept, hold.Token)
			}
			if !slices.Equal(kept, test.kept) {
				t.Errorf("kept fencing tokens %v, want %v", kept, test.kept)
			}
			if cut, isCut := table.HistoryCut(table.Now()); cut != Time(test.cut) || isCut != (test.cut > 0) {
				t.Errorf("HistoryCut = %v, %v; want %v", time.Duration(cut), isCut, test.cut)
			}
		})
	}
}

func TestHistoryCutIsReportedForTheRetention(t *testing.T) {
	settings := benchSettings()
	settings.MaxHistory = 1
	table := newTable(settings)
	table.Apply(5, leaseCommands(1, "a", "", ""))
	table.Apply(6, leaseCommands(2, "b", "", ""))

	if cut, isCut := table.HistoryCut(Time(7*day) + 4); cut != 5 || !isCut {
		t.Errorf("just within a week, HistoryCut = %v, %v", cut, isCut)
	}
	if cut, isCut := table.HistoryCut(Time(7*day) + 5); isCut {
		t.Errorf("after a week, HistoryCut = %v", cut)
	}
}

func TestAgeAndTheLimitPerLockDoNotCutTheHistory(t *testing.T) {
	settings := benchSettings()
	settings.MaxHistory = 2
	settings.MaxHistoryPerLock = 1
	table := newTable(settings)
	table.Apply(1, leaseCommands(1, "a", "web", ""))
	table.Apply(2, leaseCommands(2, "a", "web", ""))
	table.Apply(3, leaseCommands(3, "b", "web", ""))
	table.Apply(Time(7*day)+2, leaseCommands(4, "c", "web", ""))

	if n, cut := table.Stats().History, table.pastLeases.Cut(); n != 2 || cut != 0 {
		t.Errorf("%d past leases, cut at %v; want 2 and no cut", n, cut)
	}
}

// The random tests of the whole table have no access tokens. Here, a dozen compete for a small
// history. The heaps of a restored table are laid out differently, but it must drop the same leases.
func TestFairHistoryMatchesTheModelAcrossRestores(t *testing.T) {
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 0))
		settings := benchSettings()
		settings.MaxHistory = 16
		settings.MaxHistoryPerLock = 5
		settings.MaxTextBytes = 8 * 250
		settings.HistoryRetention = int64(time.Minute)
		live, restored, model := newTable(settings), newTable(settings), newModel(settings)
		model.level = command.Version

		for key := range 150 {
			name := fmt.Sprint("lock", rng.IntN(6))
			identity := strings.TrimPrefix(fmt.Sprint("t", rng.IntN(1+rng.IntN(12))), "t0")
			cmds := leaseCommands(key, name, identity, strings.Repeat("o", rng.IntN(20)))
			now := live.Now().Add(time.Duration(rng.IntN(4)) * time.Second)
			live.Apply(now, cmds)
			restored.Apply(now, cmds)
			model.Apply(now, cmds)

			if err := live.CheckInvariants(); err != nil {
				t.Fatalf("seed %d, lease %d: %v", seed, key, err)
			}
			if got, want := live.History(name, 10), model.History(name, 10); !slices.Equal(got, want) || live.pastLeases.Cut() != model.cut {
				t.Fatalf("seed %d, lease %d: got %+v cut at %d, the model has %+v cut at %d",
					seed, key, got, live.pastLeases.Cut(), want, model.cut)
			}
			if key%10 == 9 {
				if live.Hash() != restored.Hash() {
					t.Fatalf("seed %d, lease %d: the restored table has dropped other leases", seed, key)
				}
				restored = restoredCopy(t, live)
			}
		}
	}
}
