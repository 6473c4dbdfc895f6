package lua

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

func typeName(v Value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64, *Pending:
		return "number"
	case string:
		return "string"
	case *Table:
		return "table"
	}
	return "function"
}

func isTrue(v Value) bool { return v != nil && v != false }

// toString converts a string or a number.
func toString(v Value) (text string, ok bool) {
	if n, ok := v.(float64); ok {
		return formatNumber(n), true
	}
	text, ok = v.(string)
	return text, ok
}

// formatNumber formats n as C's "%.14g" does.
func formatNumber(n float64) string {
	sign := ""
	if math.Signbit(n) {
		sign = "-"
	}

	switch {
	case math.IsNaN(n):
		return sign + "nan"
	case math.IsInf(n, 0):
		return sign + "inf"
	}
	return strconv.FormatFloat(n, 'g', 14, 64)
}

// toNumber converts a number, or a string that spells one.
func (s *State) toNumber(v Value) (n float64, ok bool) {
	if text, ok := v.(string); ok {
		s.spend(len(text) / 8) // parsing is slower than copying
		return parseNumber(text)
	}
	n, ok = v.(float64)
	return n, ok
}

// trimNumber removes what C ignores around a number.
func trimNumber(text string) string {
	text, _, _ = strings.Cut(text, "\x00")
	return strings.Trim(text, " \t\n\v\f\r")
}

// parseNumber accepts what C's strtod does. Unlike Go, that has no underscores, and needs no
// exponent in a hexadecimal number.
func parseNumber(text string) (n float64, ok bool) {
	text = strings.ToLower(trimNumber(text))
	if strings.Contains(text, "x") && !strings.Contains(text, "p") {
		text += "p0"
	}
	if text == "+nan" || text == "-nan" {
		return math.Copysign(math.NaN(), float64(count(text[0] == '+'))-0.5), true
	}

	n, err := strconv.ParseFloat(text, 64)
	return n, (err == nil || errors.Is(err, strconv.ErrRange)) && !strings.Contains(text, "_")
}

// ToInteger converts a number as Redis does on x86-64, where one that does not fit becomes the
// smallest integer.
func ToInteger(n float64) int64 {
	if n >= -1<<63 && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

// metamethod returns the handler of an event, or nil. Only tables can have any.
func metamethod(v Value, event string) Value {
	if table, ok := v.(*Table); ok && table.meta != nil {
		return table.meta.Get(event)
	}
	return nil
}

// fallBack applies an operator to operands that it is not defined for.
func (s *State) fallBack(event, verb string, a, b Value) Value {
	s.RequireKnown(a, b)
	for _, operand := range []Value{a, b} {
		if handler := metamethod(operand, event); handler != nil {
			return s.callForValue(handler, a, b)
		}
	}
	s.Raisef("attempt to %s a %s value and a %s value", verb, typeName(a), typeName(b))
	return nil
}

type arithmetic struct {
	event string
	apply func(a, b float64) float64
}

var (
	negation    = arithmetic{"__unm", func(a, _ float64) float64 { return -a }}
	arithmetics = map[string]arithmetic{
		"+": {"__add", func(a, b float64) float64 { return a + b }},
		"-": {"__sub", func(a, b float64) float64 { return a - b }},
		"*": {"__mul", func(a, b float64) float64 { return a * b }},
		"/": {"__div", func(a, b float64) float64 { return a / b }},
		// The conversion keeps the compiler from fusing the product with the subtraction.
		"%": {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }},
		"^": {"__pow", math.Pow},
	}
)

func (s *State) calculate(op arithmetic, a, b Value) Value {
	if x, ok := s.toNumber(a); ok {
		if y, ok := s.toNumber(b); ok {
			return op.apply(x, y)
		}
	}
	return s.fallBack(op.event, "perform arithmetic on", a, b)
}

func (s *State) concat(a, b Value) Value {
	if x, ok := toString(a); ok {
		if y, ok := toString(b); ok {
			s.reserve(len(x) + len(y))
			return x + y
		}
	}
	return s.fallBack("__concat", "concatenate", a, b)
}

func (s *State) rawEqual(a, b Value) bool {
	if typeName(a) != typeName(b) {
		return false
	}
	s.RequireKnown(a, b)
	if text, ok := a.(string); ok {
		s.Charge(len(text))
	}
	return a == b
}

// compareByMetamethod calls the handler of a comparison, which both operands must share.
func (s *State) compareByMetamethod(event string, a, b Value) (result, ok bool) {
	handler := metamethod(a, event)
	if handler == nil || handler != metamethod(b, event) {
		return false, false
	}
	return isTrue(s.callForValue(handler, a, b)), true
}

func (s *State) equal(a, b Value) bool {
	if s.rawEqual(a, b) {
		return true
	}
	result, _ := s.compareByMetamethod("__eq", a, b)
	return result
}

// less implements < and, with orEqual, <=.
func (s *State) less(a, b Value, orEqual bool) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x < y || (orEqual && x == y)
		}
	case string:
		if y, ok := b.(string); ok {
			s.Charge(len(x))
			return x < y || (orEqual && x == y)
		}
	}

	s.RequireKnown(a, b)
	if orEqual {
		if result, ok := s.compareByMetamethod("__le", a, b); ok {
			return result
		}
		a, b = b, a // a <= b is not (b < a)
	}

	result, ok := s.compareByMetamethod("__lt", a, b)
	if !ok {
		s.Raisef("attempt to compare %s with %s", typeName(a), typeName(b))
	}
	return result != orEqual
}

// maxHandlers is the longest chain of __index or __newindex tables, as in Lua.
const maxHandlers = 100

// index evaluates object[key].
func (s *State) index(object, key Value) Value {
	if _, ok := object.(string); ok {
		object = stringLibrary
	}

	for range maxHandlers {
		table := s.indexed(object)
		v := s.rawGet(table, key)
		handler := metamethod(table, "__index")
		if v != nil || handler == nil {
			return v
		}
		if _, ok := handler.(*Function); ok {
			return s.callForValue(handler, table, key)
		}
		object = handler
	}
	s.Raisef("loop in gettable")
	return nil
}

// setIndex executes object[key] = v.
func (s *State) setIndex(object, key, v Value) {
	for range maxHandlers {
		table := s.indexed(object)
		handler := metamethod(table, "__newindex")
		if handler == nil || key == nil || s.rawGet(table, key) != nil {
			s.rawSet(table, key, v)
			return
		}
		if _, ok := handler.(*Function); ok {
			s.call(handler, table, key, v)
			return
		}
		object = handler
	}
	s.Raisef("loop in settable")
}

func (s *State) indexed(object Value) *Table {
	s.spend(1)
	table, ok := object.(*Table)
	if !ok {
		s.Raisef("attempt to index a %s value", typeName(object))
	}
	return table
}
