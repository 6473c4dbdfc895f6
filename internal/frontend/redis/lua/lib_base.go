package lua

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The standard library. Its functions call back into the interpreter, which refers to the library,
// so variable initialisers would form a cycle.
var baseLibrary, stringLibrary *Table

func init() {
	stringLibrary = NewLibrary("string", stringFunctions())
	baseLibrary = NewLibrary("_G", map[string]Value{
		"_VERSION": "Lua 5.1",
		"string":   stringLibrary,
		"table":    NewLibrary("table", tableFunctions()),
		"math":     NewLibrary("math", mathFunctions()),

		"assert":       assert,
		"error":        raise,
		"pcall":        pcall,
		"xpcall":       xpcall,
		"ipairs":       ipairs,
		"pairs":        pairs,
		"next":         next,
		"select":       selectArgs,
		"unpack":       unpack,
		"getmetatable": getMetatable,
		"setmetatable": setMetatable,
		"tonumber":     toNumber,
		"tostring":     describe,
		"type":         func(s *State, args Args) []Value { return []Value{typeName(s.valueArg(args, 1))} },
		"rawequal": func(s *State, args Args) []Value {
			return []Value{s.rawEqual(args.At(1), s.valueArg(args, 2))}
		},
		"rawget": func(s *State, args Args) []Value {
			return []Value{s.rawGet(s.tableArg(args, 1), s.valueArg(args, 2))}
		},
		"rawset": func(s *State, args Args) []Value {
			s.rawSet(s.tableArg(args, 1), args.At(2), s.valueArg(args, 3))
			return args[:1]
		},
	})
}

// missingGlobals exist in Redis, but not here.
var missingGlobals = strings.Fields("_G bit cjson cmsgpack collectgarbage coroutine gcinfo getfenv load loadstring os setfenv struct")

// global returns a global variable. As in Redis, it must exist.
func (s *State) global(name string) Value {
	if v, ok := s.globals[name]; ok {
		return v
	}

	v := baseLibrary.Get(name)
	if v == nil && slices.Contains(missingGlobals, name) {
		s.Abortf("%s is not supported: this is DoubleDutch, a lock server", name)
	} else if v == nil {
		s.Raisef("Script attempted to access nonexistent global variable '%.40s'", name)
	}
	return v
}

func assert(s *State, args Args) []Value {
	if isTrue(s.valueArg(args, 1)) {
		return args
	}
	if args.At(2) != nil {
		s.Raisef("%s", s.StringArg(args, 2))
	}
	s.Raisef("assertion failed!")
	return nil
}

// raise implements error(value, level).
func raise(s *State, args Args) []Value {
	v := args.At(1)
	level := s.optionalInt(args, 2, 1)
	if text, ok := toString(v); ok && level > 0 && level <= len(s.callers) {
		v = s.concat(position(s.callers[len(s.callers)-level]), text)
	}
	s.Raise(v)
	return nil
}

// try calls a function. It returns true and the results, or false and the error.
func (s *State) try(callee Value, args ...Value) (results []Value) {
	s.line = 0
	err := s.protect(func() { results = s.call(callee, args...) })
	if err == nil {
		return append([]Value{true}, results...)
	}

	if err.fatal {
		panic(err)
	}
	s.spend(20) // unwinding is slow
	return []Value{false, err.Value}
}

// pcall differs from Lua's as in Redis: it returns the error of a command as a string.
func pcall(s *State, args Args) []Value {
	callee := s.valueArg(args, 1)
	results := s.try(callee, args[1:]...)
	if table, ok := Args(results).At(2).(*Table); ok && results[0] == false {
		if text, ok := toString(table.Get("err")); ok {
			results[1] = text
		}
	}
	return results
}

func xpcall(s *State, args Args) []Value {
	handler := s.valueArg(args, 2)
	results := s.try(args.At(1))
	if results[0] == false {
		handled := Args(s.try(handler, results[1]))
		results[1] = handled.At(2)
		if handled.At(1) == false {
			results[1] = "error in error handling"
		}
	}
	return results
}

var nextElement = &Function{func(s *State, args Args) []Value {
	i := Value(float64(s.intArg(args, 2) + 1))
	if v := s.tableArg(args, 1).Get(i); v != nil {
		return []Value{i, v}
	}
	return nil
}}

func ipairs(s *State, args Args) []Value { return []Value{nextElement, s.tableArg(args, 1), 0.0} }

func pairs(s *State, args Args) []Value { return []Value{&Function{next}, s.tableArg(args, 1), nil} }

func next(s *State, args Args) []Value { return s.next(s.tableArg(args, 1), args.At(2)) }

func selectArgs(s *State, args Args) []Value {
	if text, ok := args.At(1).(string); ok && strings.HasPrefix(text, "#") {
		return []Value{float64(len(args) - 1)}
	}

	i := s.intArg(args, 1)
	if i < 0 {
		i += len(args)
	}
	if i < 1 {
		s.Raisef("bad argument #1 to 'select' (index out of range)")
	}
	return args[min(i, len(args)):]
}

// span returns the arguments i and i+1, which default to the first and last index of table.
func (s *State) span(table *Table, args Args, i int) (from, to int) {
	if args.At(i+1) == nil {
		return s.optionalInt(args, i, 1), s.length(table)
	}
	return s.optionalInt(args, i, 1), s.intArg(args, i+1)
}

func unpack(s *State, args Args) (values []Value) {
	table := s.tableArg(args, 1)
	from, to := s.span(table, args, 2)
	if int64(to)-int64(from) >= maxResults {
		s.Raisef("too many results to unpack")
	}

	for i := from; i <= to; i++ {
		values = append(values, table.Get(float64(i)))
	}
	return values
}

func getMetatable(s *State, args Args) []Value {
	if _, ok := s.valueArg(args, 1).(string); ok {
		s.Abortf("the metatable of strings is not supported: this is DoubleDutch, a lock server")
	}
	if substitute := metamethod(args[0], "__metatable"); substitute != nil {
		return []Value{substitute}
	}
	if table, ok := args[0].(*Table); ok && table.meta != nil {
		return []Value{table.meta}
	}
	return []Value{nil}
}

func setMetatable(s *State, args Args) []Value {
	table := s.tableArg(args, 1)
	var meta *Table
	if s.valueArg(args, 2) != nil {
		meta = s.tableArg(args, 2)
	}

	s.requireWritable(table)
	if metamethod(table, "__metatable") != nil {
		s.Raisef("cannot change a protected metatable")
	}
	table.meta = meta
	return args[:1]
}

func toNumber(s *State, args Args) []Value {
	base := s.optionalInt(args, 2, 10)
	if base != 10 {
		return []Value{s.parseInteger(s.StringArg(args, 1), base)}
	}

	if _, ok := s.valueArg(args, 1).(*Pending); ok {
		return args[:1]
	}
	if n, ok := s.toNumber(args[0]); ok {
		return []Value{n}
	}
	return []Value{nil}
}

// parseInteger parses text as C's strtoul does. It returns nil if that fails.
func (s *State) parseInteger(text string, base int) Value {
	if base < 2 || base > 36 {
		s.Raisef("bad argument #2 to 'tonumber' (base out of range)")
	}
	s.spend(len(text) / 8)

	digits, negative := strings.CutPrefix(strings.ToLower(trimNumber(text)), "-")
	if !negative {
		digits = strings.TrimPrefix(digits, "+")
	}
	if base == 16 {
		digits = strings.TrimPrefix(digits, "0x")
	}
	if digits == "" || strings.Trim(digits, "0123456789abcdefghijklmnopqrstuvwxyz"[:base]) != "" {
		return nil
	}

	n, err := strconv.ParseUint(digits, base, 64)
	if err != nil {
		return float64(math.MaxUint64)
	}
	if negative {
		n = -n
	}
	return float64(n)
}

// describe implements tostring.
func describe(s *State, args Args) []Value {
	v := s.valueArg(args, 1)
	if handler := metamethod(v, "__tostring"); handler != nil {
		return []Value{s.callForValue(handler, v)}
	}

	s.RequireKnown(v)
	switch v := v.(type) {
	case nil:
		return []Value{"nil"}
	case bool:
		return []Value{strconv.FormatBool(v)}
	case *Table, *Function:
		return []Value{fmt.Sprintf("%s: %p", typeName(v), v)}
	}
	return []Value{s.StringArg(args, 1)}
}
