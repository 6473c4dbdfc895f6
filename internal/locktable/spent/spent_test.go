package spent

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// The oldest spent keys are dropped first, also across chunk boundaries, and a running snapshot
// keeps its own view.
func TestSpentKeysAreEvictedInOrder(t *testing.T) {
	const most = 2*chunkLen + 7
	var s Keys
	var want []entry
	for i := range 5 * chunkLen {
		k := numberedKey(i)
		s.Add(k, grant.Time(i), Mark(i))
		want = append(want, entry{k, grant.Time(i)})
		seen, before := s.clone(), want
		s.Prune(grant.Time(i), time.Hour, most)
		want = want[max(0, len(want)-most):]
		if i%100 == 0 && (!slices.Equal(s.slice(0, i+1), want) || !slices.Equal(seen.slice(0, i+1), before)) {
			t.Fatalf("%d keys are remembered after key %d, or not the last ones", s.n, i)
		}
		if !s.Has(want[0].key) || s.MarkOf(want[0].key) != Mark(want[0].at) || s.index.n != len(want) {
			t.Fatalf("%d keys in the index after key %d", s.index.n, i)
		}
	}
	if s.Prune(grant.Time(time.Hour)+10*chunkLen, time.Hour, most); s.n != 0 || len(s.chunks) != 0 {
		t.Errorf("%d keys in %d chunks are too old", s.n, len(s.chunks))
	}
}

// A snapshot is written while the table goes on, and may drop whole chunks of the keys in it.
func TestSnapshotOutlivesItsKeys(t *testing.T) {
	var s Keys
	for i := range 2 * chunkLen {
		s.Add(numberedKey(i), grant.Time(i), 0)
	}
	snapshot := s.Snapshot()

	s.Prune(0, time.Hour, 1)
	if len(s.chunks) != 1 {
		t.Errorf("one key takes %d chunks", len(s.chunks))
	}

	_, build := snapshot.NextKeys()
	written := build().GetKeys()
	if len(written) != 2*chunkLen {
		t.Fatalf("the snapshot has %d keys, want %d", len(written), 2*chunkLen)
	}
	for i, item := range written {
		if item.GetKey() != numberedKey(i).Reveal() || item.GetAt() != int64(i) {
			t.Fatalf("key %d is written as %v", i, item)
		}
	}
}

// The index stores only 31 bits of each hash, so collisions are common in a busy table.
func TestKeysWithEqualHashesAreDistinguished(t *testing.T) {
	var s Keys
	other, key := numberedKey(1), numberedKey(2)
	s.Add(other, 0, 1)
	s.index.insert(slot{hash: s.index.hash(&key), seq: 0}) // as if other had the hash of key
	if s.Has(key) {
		t.Error("a new key counts as spent")
	}

	s.Add(key, 0, 2)
	s.index.insert(slot{hash: s.index.hash(&other), seq: 1}) // and the other way round
	if first, second := s.MarkOf(other), s.MarkOf(key); first != 1 || second != 2 {
		t.Errorf("got the marks %d and %d, want 1 and 2", first, second)
	}
}

func numberedKey(i int) (key grant.Key) {
	binary.BigEndian.PutUint64(key[:], uint64(i))
	return key
}

// The index must find exactly the remembered keys while it grows, shrinks and wraps around.
func TestSpentIndexMatchesQueue(t *testing.T) {
	s, next := Keys{first: math.MaxUint32 - 3000}, 0
	for _, most := range []int{5000, 3, 700, 1} {
		for range 6000 {
			s.Add(numberedKey(next), 0, 0)
			s.Prune(0, time.Hour, most)
			next++
		}
		for i := range next + 100 {
			if got, want := s.Has(numberedKey(i)), i >= next-most && i < next; got != want {
				t.Fatalf("with the last %d of %d keys: Has(%d) = %v, want %v", most, next, i, got, want)
			}
		}
		if limit := max(minSlots, 8*most); len(s.index.slots) > limit {
			t.Errorf("%d keys take %d slots, want at most %d", most, len(s.index.slots), limit)
		}
	}
}
