package ordered

import (
	"slices"
	"testing"
)

// Every size, start and end is tried, because iteration changes from one batch to the next.
func TestAscendVisitsEachEntryOnce(t *testing.T) {
	m, s := NewMap[int, int](), NewSet(func(a, b int) bool { return a < b })
	var all []int
	for size := range 3 * batchSize {
		for from := -1; from <= 2*size; from++ {
			start, _ := slices.BinarySearch(all, from)
			for limit := 1; limit <= size+1; limit++ {
				var values, items []int
				m.Ascend(from, func(_, v int) bool { values = append(values, -v); return len(values) < limit })
				s.Ascend(from, func(x int) bool { items = append(items, x); return len(items) < limit })
				if want := all[start:min(start+limit, size)]; !slices.Equal(values, want) || !slices.Equal(items, want) {
					t.Fatalf("%d of %d entries from %d: got %v and %v, want %v", limit, size, from, values, items, want)
				}
			}
		}
		m.Set(2*size, -2*size)
		s.Set(2 * size)
		all = append(all, 2*size)
	}
}

func TestScanDoesNotAllocate(t *testing.T) {
	m, s := NewMap[int, int](), NewSet(func(a, b int) bool { return a < b })
	for i := range 100 {
		m.Set(i-50, i)
		s.Set(i - 50)
	}
	allocs := testing.AllocsPerRun(10, func() {
		visited := 0
		m.Scan(func(int, int) bool { visited++; return true })
		s.Scan(func(int) bool { visited++; return true })
		if visited != 200 {
			t.Errorf("visited %d entries, want 200", visited)
		}
	})
	if allocs != 0 {
		t.Errorf("got %v allocations", allocs)
	}
}
