package lua

import (
	"slices"
	"sort"
	"strings"
)

func tableFunctions() map[string]Value {
	return map[string]Value{
		"concat": tableConcat,
		"insert": tableInsert,
		"remove": tableRemove,
		"sort":   tableSort,
		"maxn":   tableMaxN,
		"getn":   func(s *State, args Args) []Value { return []Value{float64(s.length(s.tableArg(args, 1)))} },

		"foreach":  nil,
		"foreachi": nil,
		"setn":     nil,
	}
}

func tableConcat(s *State, args Args) []Value {
	table := s.tableArg(args, 1)
	separator := ""
	if args.At(2) != nil {
		separator = s.StringArg(args, 2)
	}

	var parts []string
	from, to := s.span(table, args, 3)
	size := -len(separator)
	for i := from; i <= to && size <= MaxString; i++ {
		s.spend(1)
		v := table.Get(float64(i))
		text, ok := toString(v)
		s.RequireKnown(v)
		if !ok {
			s.Raisef("invalid value (%s) at index %d in table for 'concat'", typeName(v), i)
		}
		parts = append(parts, text)
		size += len(separator) + len(text)
	}

	s.reserve(max(0, size))
	return []Value{strings.Join(parts, separator)}
}

// move copies an element of table.
func (s *State) move(table *Table, from, to int) {
	s.spend(1)
	s.rawSet(table, float64(to), table.Get(float64(from)))
}

func tableInsert(s *State, args Args) []Value {
	table := s.tableArg(args, 1)
	if len(args) != 2 && len(args) != 3 {
		s.Raisef("wrong number of arguments to 'insert'")
	}

	end := s.length(table) + 1
	at := end
	if len(args) == 3 {
		at = s.intArg(args, 2)
	}

	for i := end; i > at; i-- {
		s.move(table, i-1, i)
	}
	s.rawSet(table, float64(at), args[len(args)-1])
	return nil
}

func tableRemove(s *State, args Args) []Value {
	table := s.tableArg(args, 1)
	last := s.length(table)
	at := s.optionalInt(args, 2, last)
	if at < 1 || at > last {
		return nil
	}

	removed := table.array[at-1]
	s.Charge(slotBytes * (last - at))
	table.array = slices.Delete(table.array, at-1, at)
	return []Value{removed}
}

func tableSort(s *State, args Args) []Value {
	table := s.tableArg(args, 1)
	if args.At(2) != nil && typeName(args[1]) != "function" {
		s.badArgument(args, 2, "function")
	}

	sorted := slices.Clone(table.array[:s.length(table)]) // the comparison may change the table
	sort.Slice(sorted, func(i, j int) bool {
		s.spend(1)
		if args.At(2) == nil {
			return s.less(sorted[i], sorted[j], false)
		}
		return isTrue(s.callForValue(args[1], sorted[i], sorted[j]))
	})
	s.fill(table, sorted)
	return nil
}

func tableMaxN(s *State, args Args) []Value {
	table := s.tableArg(args, 1)
	s.spend(len(table.fields))
	greatest := float64(len(table.array))
	for _, entry := range table.fields {
		if n, ok := entry.key.(float64); ok && entry.value != nil {
			greatest = max(greatest, n)
		}
	}
	return []Value{greatest}
}
