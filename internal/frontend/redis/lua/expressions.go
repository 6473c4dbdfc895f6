package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

type (
	expression func(f *frame) Value
	// list evaluates to any number of values. The caller must not modify them.
	list func(f *frame) []Value
)

func constant(v Value) expression { return func(*frame) Value { return v } }

func (c *compiler) expression(e ast.Expr) expression {
	defer c.leave()
	if !c.enter(e.Line()) {
		return nil
	}
	switch e := e.(type) {
	case *ast.NilExpr:
		return constant(nil)
	case *ast.TrueExpr:
		return constant(true)
	case *ast.FalseExpr:
		return constant(false)
	case *ast.StringExpr:
		return constant(e.Value)
	case *ast.NumberExpr:
		n, ok := parseNumber(e.Value)
		if !ok {
			c.fail(e.Line(), "malformed number near '%.40s'", e.Value)
		}
		return constant(n)
	case *ast.IdentExpr:
		return c.variable(e)
	case *ast.AttrGetExpr:
		return c.binary(e, e.Object, e.Key, (*State).index)
	case *ast.StringConcatOpExpr:
		return c.binary(e, e.Lhs, e.Rhs, (*State).concat)
	case *ast.ArithmeticOpExpr:
		op := arithmetics[e.Operator]
		return c.binary(e, e.Lhs, e.Rhs, func(s *State, a, b Value) Value { return s.calculate(op, a, b) })
	case *ast.RelationalOpExpr:
		return c.binary(e, e.Lhs, e.Rhs, comparisons[e.Operator])
	case *ast.UnaryMinusOpExpr:
		return c.unary(e.Expr, func(s *State, v Value) Value { return s.calculate(negation, v, v) })
	case *ast.UnaryNotOpExpr:
		return c.unary(e.Expr, func(_ *State, v Value) Value { return !isTrue(v) })
	case *ast.UnaryLenOpExpr:
		return c.unary(e.Expr, lengthOf)
	case *ast.LogicalOpExpr:
		left, right, decisive := c.expression(e.Lhs), c.expression(e.Rhs), e.Operator == "or"
		return func(f *frame) Value {
			f.spend(1)
			if v := left(f); isTrue(v) == decisive {
				return v
			}
			return right(f)
		}
	case *ast.TableExpr:
		return c.constructor(e)
	case *ast.FunctionExpr:
		return c.closure(e.ParList.Names, e)
	}
	values := c.multiple(e)
	return func(f *frame) Value { return Args(values(f)).At(1) }
}

var comparisons = map[string]func(s *State, a, b Value) Value{
	"==": func(s *State, a, b Value) Value { return s.equal(a, b) },
	"~=": func(s *State, a, b Value) Value { return !s.equal(a, b) },
	"<":  func(s *State, a, b Value) Value { return s.less(a, b, false) },
	"<=": func(s *State, a, b Value) Value { return s.less(a, b, true) },
	">":  func(s *State, a, b Value) Value { return s.less(b, a, false) },
	">=": func(s *State, a, b Value) Value { return s.less(b, a, true) },
}

func lengthOf(s *State, v Value) Value {
	if text, ok := v.(string); ok {
		return float64(len(text))
	}
	t, ok := v.(*Table)
	if !ok {
		s.Raisef("attempt to get length of a %s value", typeName(v))
	}
	return float64(s.length(t))
}

func (c *compiler) unary(e ast.Expr, op func(*State, Value) Value) expression {
	operand, line := c.expression(e), e.Line()
	return func(f *frame) Value {
		v := operand(f)
		f.at(line)
		return op(f.State, v)
	}
}

func (c *compiler) binary(e, lhs, rhs ast.Expr, op func(s *State, a, b Value) Value) expression {
	left, right, line := c.expression(lhs), c.expression(rhs), e.Line()
	_, copies := e.(*ast.StringConcatOpExpr)
	late := !copies && c.isReadLate(lhs)
	return func(f *frame) Value {
		a, b := left(f), right(f)
		if late {
			a = left(f)
		}
		f.at(line)
		return op(f.State, a, b)
	}
}

// isReadLate reports whether e is a local variable of the current function. Redis reads such an
// operand only when it executes the operation, and so sees what the other operands have assigned.
func (c *compiler) isReadLate(e ast.Expr) bool {
	variable, ok := e.(*ast.IdentExpr)
	return ok && c.slotOf(variable.Value) >= c.current.inherited
}

func (c *compiler) variable(e *ast.IdentExpr) expression {
	if slot := c.slotOf(e.Value); slot >= 0 {
		return func(f *frame) Value { return *f.cells[slot] }
	}
	name, line := e.Value, e.Line()
	return func(f *frame) Value {
		f.line = line
		return f.global(name)
	}
}

func (c *compiler) closure(parameters []string, e *ast.FunctionExpr) expression {
	p := c.function(parameters, e.ParList.HasVargs, e.Stmts)
	return func(f *frame) Value {
		f.Charge(fieldBytes + slotBytes*p.inherited)
		inherited := slices.Clone(f.cells[:p.inherited])
		return &Function{func(s *State, args Args) []Value { return p.call(s, inherited, args) }}
	}
}

// constructor compiles {...}. As in Lua, a positional element overrides a field with its index.
func (c *compiler) constructor(e *ast.TableExpr) expression {
	keys, values, line := make([]expression, len(e.Fields)), make([]list, len(e.Fields)), e.Line()
	late := make([]bool, len(e.Fields))
	for i, field := range e.Fields {
		if field.Key != nil {
			keys[i], late[i] = c.expression(field.Key), c.isReadLate(field.Key)
		}
		values[i] = c.values([]ast.Expr{field.Value}, field.Key == nil && i == len(e.Fields)-1)
	}
	return func(f *frame) Value {
		f.Charge(fieldBytes)
		t := &Table{}
		var elements []Value
		for i, key := range keys {
			if key == nil {
				elements = append(elements, values[i](f)...)
				continue
			}
			k, v := key(f), values[i](f)[0]
			if late[i] {
				k = key(f)
			}
			f.at(line)
			f.rawSet(t, k, v)
		}
		f.fill(t, elements)
		return t
	}
}

// isMultiple reports whether e is a call or "...", and not in parentheses.
func isMultiple(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// values compiles a list of expressions. With expand, the last contributes all of its values.
func (c *compiler) values(exprs []ast.Expr, expand bool) list {
	var rest list
	if last := len(exprs) - 1; expand && last >= 0 && isMultiple(exprs[last]) {
		if rest, exprs = c.multiple(exprs[last]), exprs[:last]; last == 0 {
			return rest
		}
	}
	singles := make([]expression, len(exprs))
	for i, e := range exprs {
		singles[i] = c.expression(e)
	}
	return func(f *frame) []Value {
		f.Charge(slotBytes * len(singles))
		values := make([]Value, len(singles))
		for i, single := range singles {
			values[i] = single(f)
		}
		if rest != nil {
			values = append(values, rest(f)...)
		}
		return values
	}
}

// multiple compiles a call or "...".
func (c *compiler) multiple(e ast.Expr) list {
	defer c.leave()
	line := e.Line()
	if !c.enter(line) {
		return nil
	}
	call, ok := e.(*ast.FuncCallExpr)
	if !ok {
		if !c.current.variadic {
			c.fail(line, "cannot use '...' outside a vararg function")
		}
		return func(f *frame) []Value {
			f.Charge(slotBytes * len(f.varargs))
			return f.varargs
		}
	}
	arguments := c.values(call.Args, true)
	if call.Receiver == nil {
		function := c.expression(call.Func)
		return func(f *frame) []Value {
			callee, args := function(f), arguments(f)
			f.line = line
			return f.call(callee, args...)
		}
	}
	receiver, method := c.expression(call.Receiver), Value(call.Method)
	return func(f *frame) []Value {
		self := receiver(f)
		f.line = line
		callee := f.index(self, method)
		args := append([]Value{self}, arguments(f)...)
		f.line = line
		return f.call(callee, args...)
	}
}
