package lua

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// chunkName is what Redis calls a script in error messages.
const chunkName = "user_script"

// Program is a compiled script. It is safe for concurrent use.
type Program struct{ main *prototype }

// Compile compiles a script, and also returns its syntax tree.
func Compile(source string) (*Program, []ast.Stmt, error) {
	chunk, err := parse.Parse(strings.NewReader(source), chunkName)
	if err != nil {
		return nil, nil, errors.New(strings.TrimSpace(err.Error()))
	}

	c := &compiler{}
	main := c.function(nil, true, chunk)
	if c.err != nil {
		return nil, nil, c.err
	}
	return &Program{main}, chunk, nil
}

// compiler turns a syntax tree into closures.
//
// A local variable is identified by its slot: its position among all variables that are in scope,
// including those of enclosing functions. Each execution of its declaration allocates a new cell,
// and a closure copies the pointers to the cells that are in scope.
type compiler struct {
	scope   []string   // the variable in each slot
	current *prototype // the function that is being compiled
	loops   int        // how many loops of that function enclose the current statement
	nesting int
	err     error // the first error
}

// prototype is a compiled function.
type prototype struct {
	inherited  int // slots of enclosing functions, which the parameters follow
	parameters int
	slots      int
	variadic   bool
	body       statement
}

// frame is one call of a function.
type frame struct {
	*State
	cells   []*Value
	varargs []Value
	results []Value
}

func (p *prototype) call(s *State, inherited []*Value, args Args) []Value {
	s.Charge(slotBytes * p.slots)
	f := &frame{State: s, cells: make([]*Value, p.slots)}
	copy(f.cells, inherited)
	f.bind(p.inherited, p.parameters, args)
	f.varargs = args[min(len(args), p.parameters):]

	p.body(f)
	return f.results
}

// bind creates n variables, starting at a slot.
func (f *frame) bind(slot, n int, values Args) {
	f.Charge(slotBytes * n)
	for i := range n {
		f.cells[slot+i] = new(values.At(i + 1))
	}
}

// at charges one step, and records the line for error messages.
func (f *frame) at(line int) {
	f.line = line
	f.spend(1)
}

func (c *compiler) fail(line int, format string, args ...any) {
	if c.err == nil {
		c.err = errors.New(position(line) + fmt.Sprintf(format, args...))
	}
}

// enter descends into a node, unless it is nested too deeply. In either case, leave must follow.
func (c *compiler) enter(line int) bool {
	c.nesting++
	if c.nesting > maxNesting {
		c.fail(line, "expressions and blocks are nested more than %d levels deep", maxNesting)
	}
	return c.err == nil
}

func (c *compiler) leave() { c.nesting-- }

// declare brings variables into scope, and returns the slot of the first.
func (c *compiler) declare(names ...string) int {
	c.scope = append(c.scope, names...)
	if len(c.scope) > maxLocals {
		c.fail(0, "more than %d local variables are in scope", maxLocals)
	}
	c.current.slots = max(c.current.slots, len(c.scope))
	return len(c.scope) - len(names)
}

// endScope removes the variables from the given slot on.
func (c *compiler) endScope(slot int) { c.scope = c.scope[:slot] }

// slotOf returns the slot of a local variable, or -1 for a global one.
func (c *compiler) slotOf(name string) int {
	for slot, declared := range slices.Backward(c.scope) {
		if declared == name {
			return slot
		}
	}
	return -1
}

func (c *compiler) function(parameters []string, variadic bool, body []ast.Stmt) *prototype {
	outer := c.current
	outerLoops := c.loops
	proto := &prototype{inherited: len(c.scope), parameters: len(parameters), variadic: variadic}
	c.current = proto
	c.loops = 0

	defer c.endScope(c.declare(parameters...))
	proto.body = c.block(body)
	c.current = outer
	c.loops = outerLoops
	return proto
}
