package lua

import (
	"maps"
	"math"
	"slices"
)

// Table is a Lua table. The zero value is empty.
type Table struct {
	array []Value // the values of the keys 1 to len(array); the last is not nil
	holes int     // nil values in array

	// The other keys, in the order of insertion. A deleted key keeps its place with a nil value, so
	// that a traversal can continue from it.
	fields []field
	places map[Value]int
	sparse int // positive integers among the keys of fields that have a value

	meta *Table
	// library is the name of a library. Libraries are shared by all scripts, and are read-only.
	library string
}

type field struct{ key, value Value }

// NewList returns a table of values, none of which is nil. The table takes over the slice.
func NewList(values []Value) *Table { return &Table{array: values} }

// NewTable returns a table of values, which may be nil, and charges the script for it.
func (s *State) NewTable(values []Value) *Table {
	table := &Table{}
	s.fill(table, values)
	return table
}

// fill sets the keys from 1 on.
func (s *State) fill(table *Table, values []Value) {
	s.spend(1 + len(values))
	for i, v := range values {
		s.rawSet(table, float64(i+1), v)
	}
}

// NewRecord returns a table with one field.
func NewRecord(name string, v Value) *Table {
	table := &Table{}
	table.put(name, v)
	return table
}

// NewLibrary returns a read-only table. A member with the value nil exists in Redis but not here,
// and using it aborts the script.
func NewLibrary(name string, members map[string]Value) *Table {
	table := &Table{library: name, places: make(map[Value]int)}
	for i, member := range slices.Sorted(maps.Keys(members)) {
		v := members[member]
		if function, ok := v.(func(*State, Args) []Value); ok {
			v = &Function{function}
		}
		table.places[member] = i
		table.fields = append(table.fields, field{member, v})
	}
	return table
}

// arrayIndex returns key if it is a positive integer, and otherwise 0.
func arrayIndex(key Value) int {
	if n, ok := key.(float64); ok && n >= 1 && n < math.MaxInt32 && n == math.Trunc(n) {
		return int(n)
	}
	return 0
}

// Get returns the value of a key, without metamethods.
func (t *Table) Get(key Value) Value {
	if i := arrayIndex(key); i > 0 && i <= len(t.array) {
		return t.array[i-1]
	}
	if place, ok := t.places[key]; ok {
		return t.fields[place].value
	}
	return nil
}

// put sets a key, which is neither nil nor NaN.
func (t *Table) put(key, v Value) {
	switch i := arrayIndex(key); {
	case i > 0 && i <= len(t.array):
		t.holes += count(v == nil) - count(t.array[i-1] == nil)
		t.array[i-1] = v
		for n := len(t.array); n > 0 && t.array[n-1] == nil; n-- {
			t.array = t.array[:n-1]
			t.holes--
		}
	case i == len(t.array)+1 && v != nil:
		for ; v != nil; v = t.Get(float64(len(t.array) + 1)) { // the following keys move too
			t.array = append(t.array, v)
			if len(t.places) > 0 {
				t.putField(float64(len(t.array)), nil)
				delete(t.places, float64(len(t.array)))
			}
		}
	default:
		t.putField(key, v)
	}
}

func (t *Table) putField(key, v Value) {
	place, ok := t.places[key]
	if !ok {
		if v == nil {
			return
		}
		if t.places == nil {
			t.places = make(map[Value]int)
		}
		place = len(t.fields)
		t.places[key] = place
		t.fields = append(t.fields, field{key: key})
	}

	if arrayIndex(key) > 0 {
		t.sparse += count(v != nil) - count(t.fields[place].value != nil)
	}
	t.fields[place].value = v
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// fieldBytes is about the size of an element of Table.fields and Table.places together.
const fieldBytes = 128

// useKey charges the hashing of a key, which must not be pending.
func (s *State) useKey(key Value) {
	s.RequireKnown(key)
	if text, ok := key.(string); ok {
		s.Charge(len(text))
	}
}

// rawGet is Get for a key that the script chose.
func (s *State) rawGet(table *Table, key Value) Value {
	s.useKey(key)
	v := table.Get(key)
	if name, ok := key.(string); ok && v == nil && table.library != "" {
		if _, listed := table.places[key]; listed {
			s.Abortf("%s.%s is not supported: this is DoubleDutch, a lock server", table.library, name)
		}
	}
	return v
}

// rawSet sets a key without metamethods.
func (s *State) rawSet(table *Table, key, v Value) {
	s.requireWritable(table)
	s.useKey(key)
	switch key := key.(type) {
	case nil:
		s.Raisef("table index is nil")
	case float64:
		if math.IsNaN(key) {
			s.Raisef("table index is NaN")
		}
	}

	fieldsBefore := len(table.fields)
	table.put(key, v)
	s.Charge(fieldBytes * (len(table.fields) - fieldsBefore))
}

func (s *State) requireWritable(table *Table) {
	if table.library != "" {
		s.Raisef("Attempt to modify a readonly table")
	}
}

// length implements the operator # for a table.
func (s *State) length(table *Table) int {
	if table.holes > 0 || table.sparse > 0 {
		s.Abortf("the length of a table with nil between its elements is undefined in Lua, and is not supported; use false instead of nil")
	}
	return len(table.array)
}

// next returns the key and value that follow key, or nil at the end of the table.
func (s *State) next(table *Table, key Value) []Value {
	s.useKey(key)
	i := arrayIndex(key) // counts through the array and then the fields
	if place, ok := table.places[key]; ok {
		i = len(table.array) + place + 1
	} else if i == 0 && key != nil {
		s.Raisef("invalid key to 'next'")
	} else {
		i = min(i, len(table.array)) // the array shrinks if the traversal deletes its last element
	}

	for ; i < len(table.array)+len(table.fields); i++ {
		s.spend(1)
		if i >= len(table.array) {
			if entry := table.fields[i-len(table.array)]; entry.value != nil {
				return []Value{entry.key, entry.value}
			}
		} else if table.array[i] != nil {
			return []Value{float64(i + 1), table.array[i]}
		}
	}
	return []Value{nil}
}
