package lua

import (
	"slices"
	"sort"
	"strings"
)

func tableFunctions() map[string]Value {
	return map[string]Value{
		"concat": tableConcat, "insert": tableInsert, "remove": tableRemove, "sort": tableSort, "maxn": tableMaxN,
		"getn": func(s *State, a Args) []Value { return []Value{float64(s.length(s.tableArg(a, 1)))} },

		"foreach": nil, "foreachi": nil, "setn": nil,
	}
}

func tableConcat(s *State, a Args) []Value {
	t, separator := s.tableArg(a, 1), ""
	if a.At(2) != nil {
		separator = s.StringArg(a, 2)
	}
	var parts []string
	from, to := s.span(t, a, 3)
	size := -len(separator)
	for i := from; i <= to && size <= MaxString; i++ {
		s.spend(1)
		v := t.Get(float64(i))
		text, ok := toString(v)
		if s.RequireKnown(v); !ok {
			s.Raisef("invalid value (%s) at index %d in table for 'concat'", typeName(v), i)
		}
		parts, size = append(parts, text), size+len(separator)+len(text)
	}
	s.reserve(max(0, size))
	return []Value{strings.Join(parts, separator)}
}

// move copies an element of t.
func (s *State) move(t *Table, from, to int) {
	s.spend(1)
	s.rawSet(t, float64(to), t.Get(float64(from)))
}

func tableInsert(s *State, a Args) []Value {
	t := s.tableArg(a, 1)
	if len(a) != 2 && len(a) != 3 {
		s.Raisef("wrong number of arguments to 'insert'")
	}
	end := s.length(t) + 1
	at := end
	if len(a) == 3 {
		at = s.intArg(a, 2)
	}
	for i := end; i > at; i-- {
		s.move(t, i-1, i)
	}
	s.rawSet(t, float64(at), a[len(a)-1])
	return nil
}

func tableRemove(s *State, a Args) []Value {
	t := s.tableArg(a, 1)
	last := s.length(t)
	at := s.optionalInt(a, 2, last)
	if at < 1 || at > last {
		return nil
	}
	removed := t.array[at-1]
	s.Charge(slotBytes * (last - at))
	t.array = slices.Delete(t.array, at-1, at)
	return []Value{removed}
}

func tableSort(s *State, a Args) []Value {
	t := s.tableArg(a, 1)
	if a.At(2) != nil && typeName(a[1]) != "function" {
		s.badArgument(a, 2, "function")
	}
	sorted := slices.Clone(t.array[:s.length(t)]) // the comparison may change the table
	sort.Slice(sorted, func(i, j int) bool {
		if s.spend(1); a.At(2) == nil {
			return s.less(sorted[i], sorted[j], false)
		}
		return isTrue(s.callForValue(a[1], sorted[i], sorted[j]))
	})
	s.fill(t, sorted)
	return nil
}

func tableMaxN(s *State, a Args) []Value {
	t := s.tableArg(a, 1)
	s.spend(len(t.fields))
	greatest := float64(len(t.array))
	for _, f := range t.fields {
		if n, ok := f.key.(float64); ok && f.value != nil {
			greatest = max(greatest, n)
		}
	}
	return []Value{greatest}
}
