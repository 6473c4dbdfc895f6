package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
	"github.com/doubledutch-lock/doubledutch/test/golden"
)

// The golden files of a release: a data directory, and a description of its state.
const (
	releasedDir   = "server.tar.gz"
	releasedState = "server.txt"
)

// Nothing in a golden directory may expire before a test reads it.
const longLived = 366 * 24 * time.Hour

// This version opens the data directory of every release, and keeps its leases, waiters, lock keys
// and fencing tokens.
func TestReleasedDataDirectories(t *testing.T) {
	if golden.Updating() {
		writeReleased(t)
	}
	for _, v := range golden.Versions(t) {
		t.Run(fmt.Sprint("v", v), func(t *testing.T) {
			dir := t.TempDir()
			golden.Unpack(t, dir, golden.Read(t, v, releasedDir))
			n := OpenConfig(t, node.Config{Dir: dir, Simulation: stockStorage})
			if got, want := describe(t, n), string(golden.Read(t, v, releasedState)); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
			held := MustAcquire(t, n, longAcquire("db", "holder"), locktable.Granted)
			MustRelease(t, n, "db", "holder")
			next := MustAcquire(t, n, longAcquire("db", "waiter"), locktable.Granted)
			if next.Token <= held.Token {
				t.Errorf("got token %d after %d", next.Token, held.Token)
			}
			MustAcquire(t, n, longAcquire("gone", "spent"), locktable.KeySpent)
		})
	}
}

// stockStorage opens a data directory as the server does, with log segments of the usual size.
// Its clock is from before 2026, and so leaves the fencing tokens as they are.
var stockStorage = &node.Simulation{Open: storage.Open, Wall: func() time.Time { return time.Now().AddDate(-50, 0, 0) }}

func longAcquire(name, key string) *command.Acquire {
	a := AcquireCmd(name, key, 0)
	a.Ttl, a.Owner = int64(longLived), "owner of "+key
	return a
}

// describe returns the state of the lock table, without times.
func describe(t *testing.T, n *Node) string {
	t.Helper()
	var b strings.Builder
	err := n.Read(t.Context(), func(tb *locktable.Table, _ locktable.Time) {
		s := tb.Stats()
		fmt.Fprintf(&b, "last token %d\nmax ttl %v\n", s.LastToken, time.Duration(tb.Settings().GetMaxTtl()))
		for _, name := range []string{"db", "gone", "permits", "shared"} {
			l, _ := tb.Lock(name, 10)
			fmt.Fprintf(&b, "lock %s slots %d\n", name, l.Slots)
			for _, h := range l.Holders {
				fmt.Fprintf(&b, "  holder %q %q mode %d token %d\n", h.Owner, h.Metadata, h.Mode, h.Token)
			}
			for _, w := range l.Waiters {
				fmt.Fprintf(&b, "  waiter %q mode %d\n", w.Owner, w.Mode)
			}
		}
		if l, _ := tb.Lock("stopping", 1); len(l.Holders) > 0 { // from version 12
			fmt.Fprintf(&b, "stopping lease: %+v\n", l.Holders[0].Stopping.Cause)
		}
		for _, key := range []string{"holder", "waiter", "reader", "sessionkey", "permit"} {
			k, _ := locktable.ParseKey(Key(key))
			i, ok := tb.Key(k)
			fmt.Fprintf(&b, "key %s: known %v, held %v, token %d\n", key, ok, i.Held, i.Token)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// writeReleased creates a data directory with a snapshot and later entries.
func writeReleased(t *testing.T) {
	dir := t.TempDir()
	settings := locktable.DefaultSettings()
	settings.WaiterGrace, settings.SpentRetention = int64(longLived), int64(longLived)
	n, err := TryOpen(t.Context(), node.Config{Dir: dir, Settings: settings, Simulation: stockStorage})
	if err != nil {
		t.Fatal(err)
	}
	propose := func(want locktable.Code, c *command.Command) {
		t.Helper()
		if o, err := n.Propose(t.Context(), c); err != nil || o.Code != want {
			t.Fatalf("got code %d, error %v", o.Code, err)
		}
	}
	acquire := func(want locktable.Code, name, key string, change func(*command.Acquire)) {
		t.Helper()
		a := longAcquire(name, key)
		change(a)
		propose(want, command.FromAcquire(a))
	}
	plain := func(*command.Acquire) {}
	acquire(locktable.Granted, "db", "holder", func(a *command.Acquire) { a.Metadata = "in the snapshot" })
	acquire(locktable.Granted, "gone", "spent", plain)
	propose(locktable.Released, command.FromRelease(&command.Release{Name: "gone", Key: Key("spent")}))
	propose(locktable.Opened, command.FromOpenSession(&command.OpenSession{Id: Key("session"), Ttl: int64(longLived), Owner: "a session"}))
	acquire(locktable.Waiting, "db", "waiter", func(a *command.Acquire) { a.Wait = -1 })
	acquire(locktable.Granted, "stopping", "stopping", plain)
	propose(locktable.Released, command.FromBreak(&command.Break{Name: "stopping", UpToToken: 9, Owner: "ops", Reason: "it hangs", Stop: true}))
	if err := n.Replicator.Snapshot(); err != nil {
		t.Fatal(err)
	}
	acquire(locktable.Granted, "shared", "reader", func(a *command.Acquire) { a.Mode, a.Metadata = locktable.Shared, "in the log" })
	acquire(locktable.Granted, "shared", "sessionkey", func(a *command.Acquire) {
		a.Mode, a.Session, a.Ttl, a.Request = locktable.Shared, Key("session"), 0, 1
	})
	acquire(locktable.Granted, "permits", "permit", func(a *command.Acquire) { a.Slots = 3 })
	state := describe(t, n)
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	golden.Write(t, command.Version, releasedState, []byte(state))
	golden.Write(t, command.Version, releasedDir, golden.Pack(t, dir))
}
