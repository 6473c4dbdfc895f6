package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// SetNumbers are the permit numbers of each lock of a set, in name order. The zero value means that
// no lock has any.
//
// An outcome has one list of numbers, in memory and between nodes, so the lists are packed into
// one: each is preceded by its length.
type SetNumbers struct{ packed Numbers }

// NewSetNumbers packs one list of numbers for each lock.
func NewSetNumbers(byLock ...Numbers) SetNumbers {
	if !slices.ContainsFunc(byLock, func(n Numbers) bool { return n != "" }) {
		return SetNumbers{}
	}
	parts := make([]Numbers, 0, 2*len(byLock))
	for _, numbers := range byLock {
		length := uint32(numbers.Len())
		parts = append(parts, grant.Range(length, length), numbers)
	}
	return SetNumbers{grant.Concat(parts...)}
}

// SetNumbersOf returns the numbers in the Permits of a set.
func SetNumbersOf(permits Permits) SetNumbers { return SetNumbers{permits.Numbers} }

// asPermits is the inverse of SetNumbersOf.
func (s SetNumbers) asPermits() Permits { return Permits{Numbers: s.packed} }

// ByLock returns the lists that were passed to NewSetNumbers, or nil if all were empty.
func (s SetNumbers) ByLock() (byLock []Numbers) {
	for rest := s.packed; rest != ""; {
		var length, numbers Numbers
		length, rest = rest.Cut(1)
		numbers, rest = rest.Cut(int(length.List()[0]))
		byLock = append(byLock, numbers)
	}
	return byLock
}
