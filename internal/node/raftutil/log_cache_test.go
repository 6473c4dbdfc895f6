package raftutil

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// observedLog counts the reads that reach it, and can fail its writes.
type observedLog struct {
	raft.LogStore
	reads    int
	writeErr error
}

func (l *observedLog) GetLog(index uint64, out *raft.Log) error {
	l.reads++
	return l.LogStore.GetLog(index, out)
}

func (l *observedLog) StoreLogs(entries []*raft.Log) error {
	if l.writeErr != nil {
		return l.writeErr
	}
	return l.LogStore.StoreLogs(entries)
}

func TestLogCacheKeepsTheLatestEntriesThatFit(t *testing.T) {
	const last = 600
	for size, wantCached := range map[int]int{10: 512, 16 << 10: 512, 256 << 10: 32, 8<<20 + 1: 0} {
		disk := &observedLog{LogStore: raft.NewInmemStore()}
		cache := &logCache{LogStore: disk}
		data := make([]byte, size)
		for index := uint64(1); index <= last; index++ {
			if err := cache.StoreLog(&raft.Log{Index: index, Data: data}); err != nil {
				t.Fatal(err)
			}
		}

		for index := 1; index <= last; index++ {
			var entry raft.Log
			if err := cache.GetLog(uint64(index), &entry); err != nil || entry.Index != uint64(index) {
				t.Fatalf("size %d: reading entry %d gave entry %d, %v", size, index, entry.Index, err)
			}
			if want := min(index, last-wantCached); disk.reads != want {
				t.Fatalf("size %d: %d of the first %d entries came from the disk, want %d", size, disk.reads, index, want)
			}
		}
	}
}

func TestLogCacheAgreesWithTheLog(t *testing.T) {
	disk := &observedLog{LogStore: raft.NewInmemStore()}
	cache := &logCache{LogStore: disk}
	compare := func(step string, err error) {
		t.Helper()
		if !errors.Is(err, disk.writeErr) {
			t.Fatalf("%s: got %v, want %v", step, err, disk.writeErr)
		}
		for index := range uint64(10) {
			var got, want raft.Log
			sameError := errors.Is(cache.GetLog(index, &got), disk.GetLog(index, &want))
			if !sameError || got.Index != want.Index || got.Term != want.Term {
				t.Errorf("after %s, entry %d is %+v, want %+v", step, index, got, want)
			}
		}
	}

	compare("an append", cache.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}))
	compare("a truncation", cache.DeleteRange(2, 3))
	compare("a new leader's append", cache.StoreLogs([]*raft.Log{{Index: 2, Term: 2}, {Index: 3, Term: 2}}))
	compare("a gap", cache.StoreLogs([]*raft.Log{{Index: 6, Term: 2}, {Index: 7, Term: 2}}))
	compare("a compaction", cache.DeleteRange(1, 6))

	disk.writeErr = errors.New("disk failed")
	compare("a failed append", cache.StoreLog(&raft.Log{Index: 8, Term: 2}))
}
