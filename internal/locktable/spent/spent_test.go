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
		var k grant.Key
		binary.BigEndian.PutUint64(k[:], uint64(i))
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

// The index must find exactly the remembered keys while it grows, shrinks and wraps around.
func TestSpentIndexMatchesQueue(t *testing.T) {
	key := func(i int) (k grant.Key) {
		binary.BigEndian.PutUint64(k[:], uint64(i))
		return k
	}
	s, next := Keys{first: math.MaxUint32 - 3000}, 0
	for _, most := range []int{5000, 3, 700, 1} {
		for range 6000 {
			s.Add(key(next), 0, 0)
			s.Prune(0, time.Hour, most)
			next++
		}
		for i := range next + 100 {
			if got, want := s.Has(key(i)), i >= next-most && i < next; got != want {
				t.Fatalf("with the last %d of %d keys: Has(%d) = %v, want %v", most, next, i, got, want)
			}
		}
		if limit := max(minSlots, 8*most); len(s.index.slots) > limit {
			t.Errorf("%d keys take %d slots, want at most %d", most, len(s.index.slots), limit)
		}
	}
}
