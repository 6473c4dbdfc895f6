package fsm

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// hashedFSM is a state machine that computes checksums. It has enough locks for each checksum to
// pause halfway, until virtual time advances.
type hashedFSM struct {
	*FSM
	t      *testing.T
	hashes map[uint64][32]byte // after each entry
}

const hashedLocks = 3 * snapshotBurst * snapshotChunk / 2

func acquires(n int, metadata string) (cmds []*command.Command) {
	for i := range n {
		key := fmt.Sprintf("%032d", i)
		cmds = append(cmds, command.FromAcquire(&command.Acquire{Name: key, Key: key, Ttl: int64(time.Hour), Metadata: metadata}))
	}
	return cmds
}

// newHashedFSM returns a state machine at cluster version 4 that has applied one entry.
func newHashedFSM(t *testing.T) *hashedFSM {
	f := &hashedFSM{FSM: New(Options{Schema: command.Current, Stop: t.Context().Done()}), t: t, hashes: map[uint64][32]byte{}}
	go f.ComputeChecksums()
	f.applyAt(1, append(acquires(hashedLocks, ""), command.FromRaise(&command.Raise{Version: 4}))...)
	return f
}

// applyAt applies an entry that also renews the last lock, which a paused checksum has yet to reach.
func (f *hashedFSM) applyAt(second int, cmds ...*command.Command) {
	renewal := command.FromRenew(&command.Renew{Key: fmt.Sprintf("%032d", hashedLocks-1)})
	f.ApplyUnlogged(locktable.Time(time.Duration(second)*time.Second), append(cmds, renewal))
	f.View(func(t *locktable.Table) { f.hashes[f.AppliedIndex()] = t.Hash() })
	synctest.Wait()
}

func (f *hashedFSM) verify(c *command.Checksum) {
	f.t.Helper()
	if want := f.hashes[c.GetIndex()]; !bytes.Equal(c.GetSha256(), want[:]) {
		f.t.Errorf("the checksum after entry %d is %x, want %x", c.GetIndex(), c.GetSha256(), want)
	}
}

// wantChecksums lets the checksum in progress finish, and verifies all of them.
func (f *hashedFSM) wantChecksums(indexes ...uint64) {
	f.t.Helper()
	time.Sleep(time.Second)
	var got []uint64
	for _, c := range f.Checksums() {
		got = append(got, c.GetIndex())
		f.verify(c)
	}
	if !slices.Equal(got, indexes) {
		f.t.Errorf("got checksums after the entries %v, want %v", got, indexes)
	}
}

func TestFirstEntryOfEachIntervalIsHashed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHashedFSM(t)
		for _, second := range []int{8, 16, 23, 25, 31, 100, 104, 105} { // entries 2 to 9
			f.applyAt(second)
			time.Sleep(time.Second)
		}
		f.wantChecksums(8, 7, 5, 3)
	})
}

func TestOpenChecksumIgnoresLaterEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHashedFSM(t)
		f.applyAt(8)
		f.applyAt(9, command.FromRaise(&command.Raise{Version: command.Version}))
		f.applyAt(16) // skipped, because only one checksum may be open
		f.wantChecksums(2)
	})
}

func TestChecksumNeverOverlapsAnotherCopyOfTheState(t *testing.T) {
	for name, begin := range map[string]func(*hashedFSM) (end func()){
		"snapshot": func(f *hashedFSM) func() {
			s, _, _ := f.BeginSnapshot()
			return s.Release
		},
		"backup": func(f *hashedFSM) func() {
			b, err := f.Backup(Origin{ClusterID: strings.Repeat("c", 32), Node: "n1"})
			if err != nil {
				f.t.Fatal(err)
			}
			return func() { _ = b.Close() }
		},
		"restore": func(f *hashedFSM) func() {
			r, w := io.Pipe()
			go func() {
				if err := f.Restore(r); err != nil {
					f.t.Error(err)
				}
			}()
			return func() {
				_, _ = w.Write(snapshotHeader(f.AppliedIndex()))
				s := f.table.Snapshot()
				_ = w.CloseWithError(writeChunks(w, func() ([]byte, error) { return s.Next(snapshotChunk) }))
				synctest.Wait()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newHashedFSM(t)
				f.applyAt(8)
				end := begin(f)
				f.wantChecksums()
				f.applyAt(16)
				f.wantChecksums()
				end()
				f.applyAt(24)
				f.wantChecksums(4)
			})
		})
	}
}

func TestChecksumIntervalGrowsWithTheState(t *testing.T) {
	for _, c := range []struct {
		locks, metadata int
		want            time.Duration
	}{{8000, 0, 8 * time.Second}, {17_000, 0, 32 * time.Second}, {5000, 1000, 16 * time.Second}} {
		table := locktable.New(locktable.DefaultSettings())
		table.Apply(1, acquires(c.locks, strings.Repeat("m", c.metadata)))
		if got := time.Duration(checksumInterval(table)); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestStateHashDoesNotBlockEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHashedFSM(t)
		f.applied.Store(0) // as between the change of the table and its announcement
		result := make(chan *command.Checksum, 1)
		go func() {
			sum, _ := f.StateHash()
			result <- sum
		}()
		synctest.Wait()
		f.applied.Store(1)
		f.applyAt(2)
		if len(result) > 0 {
			t.Error("the hash was complete before the entry was applied")
		}
		f.verify(<-result)
	})
}
