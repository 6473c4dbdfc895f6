package grant

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/tidwall/btree"
)

// Numbers are those of some permits, in ascending order. They never change, and two that are equal are ==.
type Numbers string

const (
	numberLen = 4
	maxNumber = 1 << 30
)

// ToNumbers returns list, which is in ascending order, as Numbers.
func ToNumbers(list []uint32) Numbers {
	b := make([]byte, 0, len(list)*numberLen)
	for _, x := range list {
		b = binary.BigEndian.AppendUint32(b, x)
	}
	return Numbers(b)
}

// Len returns how many they are.
func (n Numbers) Len() int { return len(n) / numberLen }

// Cut returns the first numbers, up to count, and the others.
func (n Numbers) Cut(count int) (first, others Numbers) {
	at := min(count*numberLen, len(n))
	return n[:at], n[at:]
}

// All yields the numbers.
func (n Numbers) All() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for i := 0; i < len(n); i += numberLen {
			if !yield(uint32(n[i])<<24 | uint32(n[i+1])<<16 | uint32(n[i+2])<<8 | uint32(n[i+3])) {
				return
			}
		}
	}
}

// List returns the numbers as a slice of the caller's, or nil.
func (n Numbers) List() (list []uint32) {
	for x := range n.All() {
		list = append(list, x)
	}
	return list
}

// permitState is how many permits of a semaphore a claim takes, and which it has. It never changes.
type permitState struct {
	count   uint32
	numbers Numbers
	from    Time // of a rate: when they begin to count
}

// Take returns how many permits of a semaphore c takes. Of a readers-writer lock it is 1.
func (c *Claim) Take() uint32 {
	if c.extra == nil || c.extra.permits == nil {
		return 1
	}
	return c.extra.permits.count
}

// Numbers returns which permits the hold c has, if they have numbers.
func (c *Claim) Numbers() Numbers {
	if c.extra == nil || c.extra.permits == nil {
		return ""
	}
	return c.extra.permits.numbers
}

// From returns since when the permits of the hold c count, if it is one of a rate, or 0.
func (c *Claim) From() Time {
	if c.extra == nil || c.extra.permits == nil {
		return 0
	}
	return c.extra.permits.from
}

// setTake sets how many permits c takes: those with these numbers or, for a rate, from that moment on. A single one needs no record.
func (c *Claim) setTake(count uint32, n Numbers, from Time) {
	if count > 1 || n != "" || from != 0 {
		c.ensureExtra().permits = &permitState{count, n, from}
	}
}

// freeList finds the lowest free numbers, from 1 on. Its size is in proportion to the taken numbers.
type freeList struct {
	last uint32                     // the greatest that is taken; 0: none is
	gaps *btree.Map[uint32, uint32] // runs of free numbers below it: by the end of each, its beginning
}

// take takes the lowest free numbers.
func (f *freeList) take(count uint32) Numbers {
	b := make([]byte, 0, count*numberLen)
	for range count {
		x := f.last + 1
		if f.gaps != nil && f.gaps.Len() > 0 {
			_, x, _ = f.gaps.Min()
		}
		f.reserve(x)
		b = binary.BigEndian.AppendUint32(b, x)
	}
	return Numbers(b)
}

// reserve takes x, if it is not taken already.
func (f *freeList) reserve(x uint32) {
	if x > f.last {
		f.gap(f.last+1, x-1)
		f.last = x
		return
	}
	if end, begin, ok := f.gapFrom(x); ok && begin <= x {
		f.gaps.Delete(end)
		f.gap(begin, x-1)
		f.gap(x+1, end)
	}
}

// release makes x, which is taken, free.
func (f *freeList) release(x uint32) {
	begin, end := x, x
	if f.gaps != nil {
		if before, ok := f.gaps.Delete(x - 1); ok {
			begin = before
		}
	}
	if x == f.last {
		f.last = begin - 1
		return
	}
	if e, b, ok := f.gapFrom(x); ok && b == x+1 {
		f.gaps.Delete(e)
		end = e
	}
	f.gap(begin, end)
}

// gap notes that the numbers from begin to end are free, if there are any.
func (f *freeList) gap(begin, end uint32) {
	if begin > end {
		return
	}
	if f.gaps == nil {
		f.gaps = new(btree.Map[uint32, uint32])
	}
	f.gaps.Set(end, begin)
}

// gapFrom returns the first gap that does not end before x.
func (f *freeList) gapFrom(x uint32) (end, begin uint32, ok bool) {
	if f.gaps != nil {
		f.gaps.Ascend(x, func(e, b uint32) bool {
			end, begin, ok = e, b, true
			return false
		})
	}
	return end, begin, ok
}

// count returns how many numbers are taken.
func (f *freeList) count() int {
	n := int(f.last)
	if f.gaps != nil {
		f.gaps.Scan(func(end, begin uint32) bool {
			n -= int(end - begin + 1)
			return true
		})
	}
	return n
}

// same reports whether f and g find the same numbers.
func (f *freeList) same(g *freeList) bool {
	gaps := func(f *freeList) (ends, begins []uint32) {
		if f.gaps == nil {
			return nil, nil
		}
		return f.gaps.KeyValues()
	}
	ends, begins := gaps(f)
	otherEnds, otherBegins := gaps(g)
	return f.last == g.last && slices.Equal(ends, otherEnds) && slices.Equal(begins, otherBegins)
}
