package lua

import (
	"fmt"
	"math/rand/v2"
)

// Value is nil, a bool, a float64, a string, a *Table, a *Function or a *Pending.
type Value = any

// Function is a Lua function, or a Go function that scripts can call. It must not modify args.
type Function struct {
	Call func(s *State, args Args) []Value
}

// Pending is a number that is not known until the script has ended. A script can store it, test it
// for nil and return it. Any operation that needs its value aborts the script.
type Pending struct {
	Reason string // the error message
	Data   any
}

// Error ends a script.
type Error struct {
	Value Value
	fatal bool // pcall does not catch it
}

func (e *Error) Error() string {
	if text, ok := toString(e.Value); ok {
		return text
	}
	return "the script raised an error that is a " + typeName(e.Value) + " value"
}

// State is one run of a script. Its methods that fail do so by a panic, which Run recovers.
type State struct {
	// Host is the argument of Run.
	Host any

	globals map[string]Value
	steps   int    // how many are left
	line    int    // of the current operation, or 0 in a function that a Go function has called
	callers []int  // the line of each call on the stack
	random  uint64 // the state of math.random
}

// Run runs the program and returns its first result. globals are added to the standard library, and
// receive the global variables that the script sets. An error is an *Error.
func (p *Program) Run(globals map[string]Value, host any) (Value, error) {
	s := &State{Host: host, globals: globals, steps: MaxSteps, random: rand.Uint64()}
	var results []Value
	if err := s.protect(func() { results = p.main.call(s, nil, nil) }); err != nil {
		return nil, err
	}
	return Args(results).At(1), nil
}

// protect calls f, and returns the error that it raises.
func (s *State) protect(f func()) (err *Error) {
	depth := len(s.callers)
	defer func() {
		if recovered := recover(); recovered != nil {
			var ok bool
			if err, ok = recovered.(*Error); !ok {
				panic(recovered)
			}
			s.callers = s.callers[:depth]
		}
	}()

	f()
	return nil
}

// Raise raises an error that the script can catch.
func (*State) Raise(v Value) { panic(&Error{Value: v}) }

// Abort raises an error that the script cannot catch.
func (*State) Abort(v Value) { panic(&Error{Value: v, fatal: true}) }

// Raisef raises a message with the script's current line.
func (s *State) Raisef(format string, args ...any) {
	message := position(s.line) + fmt.Sprintf(format, args...)
	s.Charge(len(message)) // the script may keep it
	s.Raise(message)
}

// Abortf aborts with a message that has the script's current line.
func (s *State) Abortf(format string, args ...any) {
	s.Abort(position(s.line) + fmt.Sprintf(format, args...))
}

func position(line int) string {
	if line == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", chunkName, line)
}

// spend deducts steps from the script's budget.
func (s *State) spend(steps int) {
	s.steps -= steps
	if s.steps < 0 {
		s.Abortf("script exceeded the limit of %d instructions", MaxSteps)
	}
}

// Charge deducts the cost of processing this many bytes from the script's budget.
func (s *State) Charge(bytes int) { s.spend(bytes / bytesPerStep) }

// reserve charges a new string, which must not be too long.
func (s *State) reserve(bytes int) {
	if bytes > MaxString {
		s.Abortf("string is longer than the limit of %d bytes", MaxString)
	}
	s.Charge(bytes)
}

// RequireKnown aborts if one of the values is a *Pending.
func (s *State) RequireKnown(values ...Value) {
	for _, v := range values {
		if pending, ok := v.(*Pending); ok {
			s.Abortf("%s", pending.Reason)
		}
	}
}

// call calls a function, or a table with a __call metamethod.
func (s *State) call(callee Value, args ...Value) []Value {
	function, ok := callee.(*Function)
	if !ok {
		if function, ok = metamethod(callee, "__call").(*Function); !ok {
			s.Raisef("attempt to call a %s value", typeName(callee))
		}
		args = append([]Value{callee}, args...)
	}

	if len(s.callers) >= maxCalls {
		s.Abortf("script exceeded the limit of %d nested calls", maxCalls)
	}
	s.spend(1)

	line := s.line
	s.callers = append(s.callers, line)
	results := function.Call(s, args)
	s.line = line
	s.callers = s.callers[:len(s.callers)-1]

	s.Charge(slotBytes * (len(args) + len(results)))
	return results
}

// callForValue is call for the first result.
func (s *State) callForValue(callee Value, args ...Value) Value {
	return Args(s.call(callee, args...)).At(1)
}

// Args are the arguments of a function, which Lua numbers from 1.
type Args []Value

// At returns an argument, or nil if it is missing.
func (a Args) At(i int) Value {
	if i > len(a) {
		return nil
	}
	return a[i-1]
}

func (s *State) badArgument(args Args, i int, want string) {
	s.RequireKnown(args.At(i))
	s.Raisef("bad argument #%d (%s expected, got %s)", i, want, typeName(args.At(i)))
}

// valueArg returns an argument that may be nil, but not missing.
func (s *State) valueArg(args Args, i int) Value {
	if i > len(args) {
		s.Raisef("bad argument #%d (value expected)", i)
	}
	return args.At(i)
}

// StringArg returns an argument that must be a string or a number.
func (s *State) StringArg(args Args, i int) string {
	text, ok := toString(args.At(i))
	if !ok {
		s.badArgument(args, i, "string")
	}
	return text
}

// NumberArg returns an argument that must be a number, or a string that spells one.
func (s *State) NumberArg(args Args, i int) float64 {
	n, ok := s.toNumber(args.At(i))
	if !ok {
		s.badArgument(args, i, "number")
	}
	return n
}

// intArg returns a number without its fraction. Beyond 32 bits, Redis's result would depend on its
// processor.
func (s *State) intArg(args Args, i int) int {
	n := s.NumberArg(args, i)
	if !(n > -1<<31 && n < 1<<31) {
		s.Abortf("argument #%d is %s, and only 32-bit integers are supported here", i, formatNumber(n))
	}
	return int(n)
}

func (s *State) optionalInt(args Args, i, otherwise int) int {
	if args.At(i) == nil {
		return otherwise
	}
	return s.intArg(args, i)
}

func (s *State) tableArg(args Args, i int) *Table {
	table, ok := args.At(i).(*Table)
	if !ok {
		s.badArgument(args, i, "table")
	}
	return table
}
