// Package ordered provides the lock table's sorted maps and sets. They are tidwall/btree's B-trees,
// hidden behind interfaces. None is safe for concurrent modification.
//
// The interfaces save compile time. The compiler instantiates every method of a generic type in
// each package that can reach the type through a struct field, even an unexported one. With B-trees
// in the table's fields, that would be a third of the time that it takes to compile the tests. The
// constructors must not be inlined, for the same reason.
//
// Iteration passes batches of entries through the interfaces by value. A callback that was passed
// instead would escape to the heap, together with every variable that it uses.
package ordered

import (
	"cmp"

	"github.com/tidwall/btree"
)

// batch is a run of consecutive items. If it is full, its last item is the first of the next batch.
type batch[T any] struct {
	items [batchSize]T
	n     int
}

const batchSize = 16

// add appends an item, and reports whether there is space for another.
func (b *batch[T]) add(item T) bool {
	b.items[b.n] = item
	b.n++
	return b.n < batchSize
}

// each calls yield for the items that belong to this batch alone. It reports whether the iteration
// continues with the next batch.
func (b *batch[T]) each(yield func(T) bool) bool {
	for _, item := range b.items[:min(b.n, batchSize-1)] {
		if !yield(item) {
			return false
		}
	}
	return b.n == batchSize
}

// Map is a map that is sorted by key.
type Map[K cmp.Ordered, V any] struct{ mapTree[K, V] }

type mapTree[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (V, bool)
	GetAt(index int) (K, V, bool)
	// Set stores a value, and returns the value that it has replaced.
	Set(key K, value V) (V, bool)
	// Load is like Set, but faster if keys arrive in ascending order.
	Load(key K, value V) (V, bool)
	Delete(key K) (V, bool)
	Values() []V
	KeyValues() ([]K, []V)
	// Copy returns a copy-on-write copy in constant time.
	Copy() *Map[K, V]

	batchFrom(key K) batch[entry[K, V]]
}

type entry[K, V any] struct {
	key   K
	value V
}

// NewMap returns an empty map.
//
//go:noinline
func NewMap[K cmp.Ordered, V any]() *Map[K, V] {
	return &Map[K, V]{btreeMap[K, V]{new(btree.Map[K, V])}}
}

// Scan calls yield for each entry in order, until yield returns false.
func (m *Map[K, V]) Scan(yield func(K, V) bool) {
	if first, _, ok := m.GetAt(0); ok {
		m.Ascend(first, yield)
	}
}

// Ascend is like Scan, but skips the keys that are less than from.
func (m *Map[K, V]) Ascend(from K, yield func(K, V) bool) {
	b := m.batchFrom(from)
	for b.each(func(e entry[K, V]) bool { return yield(e.key, e.value) }) {
		b = m.batchFrom(b.items[batchSize-1].key)
	}
}

type btreeMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (m btreeMap[K, V]) Copy() *Map[K, V] { return &Map[K, V]{btreeMap[K, V]{m.Map.Copy()}} }

func (m btreeMap[K, V]) batchFrom(key K) (b batch[entry[K, V]]) {
	m.Ascend(key, func(k K, v V) bool { return b.add(entry[K, V]{k, v}) })
	return b
}

// Set is a sorted set.
type Set[T any] struct{ setTree[T] }

type setTree[T any] interface {
	Len() int
	Min() (T, bool)
	Max() (T, bool)
	PopMin() (T, bool)
	// Set stores an item, and returns the equal item that it has replaced.
	Set(item T) (T, bool)
	// Load is like Set, but faster if items arrive in ascending order.
	Load(item T) (T, bool)
	Delete(item T) (T, bool)
	Items() []T

	batchFrom(item T) batch[T]
}

// NewSet returns an empty set that is sorted by less.
//
//go:noinline
func NewSet[T any](less func(a, b T) bool) *Set[T] {
	return &Set[T]{btreeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}}
}

// Scan calls yield for each item in order, until yield returns false.
func (s *Set[T]) Scan(yield func(T) bool) {
	if first, ok := s.Min(); ok {
		s.Ascend(first, yield)
	}
}

// Ascend is like Scan, but skips the items that are less than from.
func (s *Set[T]) Ascend(from T, yield func(T) bool) {
	b := s.batchFrom(from)
	for b.each(yield) {
		b = s.batchFrom(b.items[batchSize-1])
	}
}

type btreeSet[T any] struct{ *btree.BTreeG[T] }

func (s btreeSet[T]) batchFrom(item T) (b batch[T]) {
	s.Ascend(item, b.add)
	return b
}
