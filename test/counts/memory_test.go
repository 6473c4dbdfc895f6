//go:build linux && !race

package counts

import (
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const many = 100_000

// memory returns the size of the live heap and stacks, in bytes.
func memory() float64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}

// apply applies commands 0 to many-1 in entries of 500, and checks that each outcome is want.
func apply(t *testing.T, table *locktable.Table, want locktable.Code, cmd func(i int) *command.Command) {
	t.Helper()
	const batch = 500
	cmds := make([]*command.Command, batch)
	for first := 0; first < many; first += batch {
		for i := range cmds {
			cmds[i] = cmd(first + i)
		}
		outs, _ := table.Apply(table.Now()+1, cmds)
		for _, o := range outs {
			if o.Code != want {
				t.Fatalf("code %d, want %d: %s", o.Code, want, o.Detail)
			}
		}
	}
}

func numbered(i int) string { return fmt.Sprintf("%032d", i) }

func acquireNumber(i int) *command.Command {
	return command.FromAcquire(&command.Acquire{Name: fmt.Sprintf("lock-%08d", i), Key: numbered(i), Ttl: int64(time.Hour)})
}

func releaseNumber(i int) *command.Command {
	return command.FromRelease(&command.Release{Name: fmt.Sprintf("lock-%08d", i), Key: numbered(i)})
}

func TestHeldLocksAreSmall(t *testing.T) {
	before := memory()
	table := locktable.New(locktable.DefaultSettings())
	apply(t, table, locktable.Granted, acquireNumber)
	heldBytes.check(t, (memory()-before)/many)

	s := table.Snapshot()
	defer s.Close()
	size := 0
	for {
		data, err := s.Next(1000)
		size += len(data)
		if err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	snapshotBytes.check(t, float64(size)/many)
}

func TestSessionsAreSmall(t *testing.T) {
	before := memory()
	table := locktable.New(locktable.DefaultSettings())
	apply(t, table, locktable.Opened, func(i int) *command.Command {
		return command.FromOpenSession(&command.OpenSession{Id: numbered(i), Ttl: int64(time.Hour)})
	})
	sessionBytes.check(t, (memory()-before)/many)
	runtime.KeepAlive(table)
}

// Released locks use no memory once their used lock keys and history have expired. The first round
// may grow the maps, but the second must not.
func TestReleasedLocksFreeTheirMemory(t *testing.T) {
	table := locktable.New(locktable.DefaultSettings())
	retention := 1 + max(locktable.HistoryRetention(table.Settings()), time.Duration(table.Settings().GetSpentRetention()))
	acquireAndRelease := func(from int) float64 {
		apply(t, table, locktable.Granted, func(i int) *command.Command { return acquireNumber(from + i) })
		apply(t, table, locktable.Released, func(i int) *command.Command { return releaseNumber(from + i) })
		table.Apply(table.Now().Add(retention), nil)
		table.Apply(table.Now().Add(retention), nil)
		if s := table.Stats(); s.Locks+s.Spent+s.History != 0 {
			t.Fatalf("state remains after the retention period: %+v", s)
		}
		return memory()
	}
	before := memory()
	once := acquireAndRelease(0)
	leftBytes.check(t, (once-before)/many)
	twice := acquireAndRelease(many)
	leftTwice.check(t, (twice-once)/many)
	runtime.KeepAlive(table)
}
