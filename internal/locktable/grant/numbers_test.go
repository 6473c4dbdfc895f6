package grant

import (
	"fmt"
	"math/rand"
	"slices"
	"strconv"
	"testing"
)

// The lowest free numbers are found as somebody finds them who looks at each.
func TestLowestFreeNumbers(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	var f freeList
	var held []Numbers
	taken := map[uint32]bool{}
	for step := range 20_000 {
		if len(held) > 0 && (rng.Intn(2) == 0 || len(taken) > 200) {
			i := rng.Intn(len(held))
			for x := range held[i].All() {
				f.release(x)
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
			t.Fatalf("step %d: %d numbers, expected %d", step, f.count(), len(taken))
		}
		if step%100 == 0 {
			var g freeList
			for _, i := range rng.Perm(len(held)) {
				for x := range held[i].All() {
					g.reserve(x)
				}
			}
			if !f.same(&g) {
				t.Fatalf("step %d: numbers that are read back are others", step)
			}
		}
	}
}

// BenchmarkPermit takes one permit and gives another one back while 100,000 are held: of locks with three each, and of one with a
// million.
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
				return table.Grant(LockRequest{Name: name, Slots: slots, Take: 1, Lock: table.Lock(name)}, &Request{Key: key, TTL: 1e18})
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

// silent is an observer that is told everything and does nothing.
type silent struct{ recorder }

func (*silent) Granted(*Claim)                {}
func (*silent) Ended(*Claim, EndReason, bool) {}
