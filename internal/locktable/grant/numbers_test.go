package grant

import (
	"fmt"
	"math/rand"
	"slices"
	"strconv"
	"testing"
)

// The lowest free permit numbers agree with a linear scan.
func TestLowestFreeNumbers(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	var f freeList
	var held []Numbers
	taken := map[uint32]bool{}
	for step := range 20_000 {
		if len(held) > 0 && (rng.Intn(2) == 0 || len(taken) > 200) {
			i := rng.Intn(len(held))
			for first, last := range held[i].Ranges() {
				f.release(first, last)
			}
			for x := range held[i].All() {
				delete(taken, x)
			}
			held = slices.Delete(held, i, i+1)
		} else {
			var want []uint32
			count := 1 + rng.Intn(1+rng.Intn(9))
			for x := uint32(1); len(want) < count; x++ {
				if !taken[x] {
					want = append(want, x)
				}
			}
			got := f.take(uint32(count))
			if !slices.Equal(got.List(), want) {
				t.Fatalf("step %d: %v, expected %v", step, got.List(), want)
			}
			for _, x := range want {
				taken[x] = true
			}
			held = append(held, got)
		}
		if f.count() != len(taken) {
			t.Fatalf("step %d: got %d numbers, want %d", step, f.count(), len(taken))
		}
		if step%100 == 0 {
			var g freeList
			for _, i := range rng.Perm(len(held)) {
				for first, last := range held[i].Ranges() {
					g.reserve(first, last)
				}
			}
			if !f.same(&g) {
				t.Fatalf("step %d: the numbers changed in a round trip", step)
			}
		}
	}
}

// BenchmarkPermit acquires and releases one permit while 100,000 are held, on locks with three
// slots and on one lock with a million.
func BenchmarkPermit(b *testing.B) {
	for _, slots := range []uint32{3, 1_000_000} {
		b.Run(fmt.Sprint("slots=", slots), func(b *testing.B) {
			table, n := New(new(silent)), 0
			table.EnableNumbering()
			take := func(i int) *Claim {
				n++
				var key Key
				copy(key[:], strconv.Itoa(1e9+n)+"0000000000000000000000")
				name := "pool"
				if slots == 3 {
					name += strconv.Itoa(i / 2)
				}
				return table.Grant(LockRequest{Name: name, Size: slots, Take: 1, Lock: table.Lock(name)}, &Request{Key: key, TTL: 1e18})
			}
			held := make([]*Claim, 100_000)
			for i := range held {
				held[i] = take(i)
			}
			rng := rand.New(rand.NewSource(1))
			b.ResetTimer()
			for range b.N {
				i := rng.Intn(len(held))
				fresh := take(i)
				table.Remove(held[i], Released, true)
				held[i] = fresh
			}
		})
	}
}

// silent is an observer that ignores all events.
type silent struct{ recorder }

func (*silent) Granted(*Claim)                {}
func (*silent) Ended(*Claim, EndReason, bool) {}

func TestNumbersCutAndConcat(t *testing.T) {
	list := []uint32{0, 1, 2, 7, 9, 10, 3, 4, 0, 0}
	n := ToNumbers(list)
	if !slices.Equal(n.List(), list) || n.Len() != len(list) {
		t.Fatalf("got %v of length %d, want %v", n.List(), n.Len(), list)
	}
	for i := range len(list) + 1 {
		if head, tail := n.Cut(i); head != ToNumbers(list[:i]) || tail != ToNumbers(list[i:]) || Concat(head, tail) != n {
			t.Errorf("Cut(%d): got %v and %v", i, head.List(), tail.List())
		}
	}
}

func TestIdleRateLimitFreesItsBuckets(t *testing.T) {
	table := New(new(silent))
	l := table.SetLimit(LockRequest{Name: "api", Size: 1e6, Per: 1000}, false, true)
	for i := range 999 {
		table.Advance(Time(i))
		table.Remove(table.Grant(LockRequest{Lock: l, Size: 1e6, Per: 1000, Take: 1}, request("a", 10)), Released, true)
	}
	for now := Time(1000); now < 2000; now++ {
		table.Advance(now)
		table.Expire()
		if _, uses, _ := l.Rate(); cap(uses) > 4*len(uses) {
			t.Fatalf("got capacity %d for %d buckets, want at most four times as much", cap(uses), len(uses))
		}
	}
}
