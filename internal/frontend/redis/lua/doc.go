// Package lua runs the Lua 5.1 scripts of Redis clients, in bounded time and memory.
//
// A script either has the meaning that it has in Redis, or ends with an error that pcall cannot
// catch. The latter is the case if it exceeds a limit, uses a library that is missing here, or asks
// for the length of a table with holes, which depends on the memory layout of Redis's interpreter.
// What Lua leaves unspecified may differ: the order of pairs, the order of equal elements after
// table.sort, the last digits of powers and other inexact math functions, and the wording of errors.
//
// The syntax tree comes from gopher-lua's parser, and is compiled to closures (expressions.go,
// statements.go). gopher-lua's own compiler and library are not used, because they differ from Lua
// in assignments, in closures after a caught error, and in number conversions.
package lua

// Limits of a script.
const (
	// MaxSteps bounds the running time. A step is a statement or an operator.
	MaxSteps = 1_000_000
	// MaxString is the length in bytes of the longest string that a script may build.
	MaxString = 64 << 10

	bytesPerStep = 64  // bytes that are allocated, copied or compared for the price of one step
	slotBytes    = 16  // the size of a Value
	maxCalls     = 200 // depth of the call stack
	maxNesting   = 250 // depth of the syntax tree
	maxLocals    = 250 // local variables in scope, including those of enclosing functions
	maxResults   = 8000
)
