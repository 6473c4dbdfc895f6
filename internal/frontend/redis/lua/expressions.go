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

func (c *compiler) expression(expr ast.Expr) expression {
	defer c.leave()
	if !c.enter(expr.Line()) {
		return nil
	}

	switch expr := expr.(type) {
	case *ast.NilExpr:
		return constant(nil)
	case *ast.TrueExpr:
		return constant(true)
	case *ast.FalseExpr:
		return constant(false)
	case *ast.StringExpr:
		return constant(expr.Value)
	case *ast.NumberExpr:
		n, ok := parseNumber(expr.Value)
		if !ok {
			c.fail(expr.Line(), "malformed number near '%.40s'", expr.Value)
		}
		return constant(n)
	case *ast.IdentExpr:
		return c.variable(expr)
	case *ast.AttrGetExpr:
		return c.binary(expr, expr.Object, expr.Key, (*State).index)
	case *ast.StringConcatOpExpr:
		return c.binary(expr, expr.Lhs, expr.Rhs, (*State).concat)
	case *ast.ArithmeticOpExpr:
		op := arithmetics[expr.Operator]
		return c.binary(expr, expr.Lhs, expr.Rhs, func(s *State, a, b Value) Value { return s.calculate(op, a, b) })
	case *ast.RelationalOpExpr:
		return c.binary(expr, expr.Lhs, expr.Rhs, comparisons[expr.Operator])
	case *ast.UnaryMinusOpExpr:
		return c.unary(expr.Expr, func(s *State, v Value) Value { return s.calculate(negation, v, v) })
	case *ast.UnaryNotOpExpr:
		return c.unary(expr.Expr, func(_ *State, v Value) Value { return !isTrue(v) })
	case *ast.UnaryLenOpExpr:
		return c.unary(expr.Expr, lengthOf)
	case *ast.LogicalOpExpr:
		left := c.expression(expr.Lhs)
		right := c.expression(expr.Rhs)
		decisive := expr.Operator == "or"
		return func(f *frame) Value {
			f.spend(1)
			if v := left(f); isTrue(v) == decisive {
				return v
			}
			return right(f)
		}
	case *ast.TableExpr:
		return c.constructor(expr)
	case *ast.FunctionExpr:
		return c.closure(expr.ParList.Names, expr)
	}

	values := c.multiple(expr)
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
	table, ok := v.(*Table)
	if !ok {
		s.Raisef("attempt to get length of a %s value", typeName(v))
	}
	return float64(s.length(table))
}

func (c *compiler) unary(expr ast.Expr, op func(*State, Value) Value) expression {
	operand := c.expression(expr)
	line := expr.Line()
	return func(f *frame) Value {
		v := operand(f)
		f.at(line)
		return op(f.State, v)
	}
}

func (c *compiler) binary(expr, lhs, rhs ast.Expr, op func(s *State, a, b Value) Value) expression {
	left := c.expression(lhs)
	right := c.expression(rhs)
	line := expr.Line()
	_, copies := expr.(*ast.StringConcatOpExpr)
	readLate := !copies && c.isReadLate(lhs)

	return func(f *frame) Value {
		a := left(f)
		b := right(f)
		if readLate {
			a = left(f)
		}
		f.at(line)
		return op(f.State, a, b)
	}
}

// isReadLate reports whether expr is a local variable of the current function. Redis reads such an
// operand only when it executes the operation, and so sees what the other operands have assigned.
func (c *compiler) isReadLate(expr ast.Expr) bool {
	variable, ok := expr.(*ast.IdentExpr)
	return ok && c.slotOf(variable.Value) >= c.current.inherited
}

func (c *compiler) variable(expr *ast.IdentExpr) expression {
	if slot := c.slotOf(expr.Value); slot >= 0 {
		return func(f *frame) Value { return *f.cells[slot] }
	}

	name := expr.Value
	line := expr.Line()
	return func(f *frame) Value {
		f.line = line
		return f.global(name)
	}
}

func (c *compiler) closure(parameters []string, expr *ast.FunctionExpr) expression {
	proto := c.function(parameters, expr.ParList.HasVargs, expr.Stmts)
	return func(f *frame) Value {
		f.Charge(fieldBytes + slotBytes*proto.inherited)
		inherited := slices.Clone(f.cells[:proto.inherited])
		return &Function{func(s *State, args Args) []Value { return proto.call(s, inherited, args) }}
	}
}

// constructor compiles {...}. As in Lua, a positional element overrides a field with its index.
func (c *compiler) constructor(expr *ast.TableExpr) expression {
	keys := make([]expression, len(expr.Fields))
	values := make([]list, len(expr.Fields))
	line := expr.Line()
	readLate := make([]bool, len(expr.Fields))
	for i, field := range expr.Fields {
		if field.Key != nil {
			keys[i] = c.expression(field.Key)
			readLate[i] = c.isReadLate(field.Key)
		}
		values[i] = c.values([]ast.Expr{field.Value}, field.Key == nil && i == len(expr.Fields)-1)
	}

	return func(f *frame) Value {
		f.Charge(fieldBytes)
		table := &Table{}
		var elements []Value
		for i, key := range keys {
			if key == nil {
				elements = append(elements, values[i](f)...)
				continue
			}

			keyValue := key(f)
			value := values[i](f)[0]
			if readLate[i] {
				keyValue = key(f)
			}
			f.at(line)
			f.rawSet(table, keyValue, value)
		}

		f.fill(table, elements)
		return table
	}
}

// isMultiple reports whether expr is a call or "...", and not in parentheses.
func isMultiple(expr ast.Expr) bool {
	switch expr := expr.(type) {
	case *ast.FuncCallExpr:
		return !expr.AdjustRet
	case *ast.Comma3Expr:
		return !expr.AdjustRet
	}
	return false
}

// values compiles a list of expressions. With expand, the last contributes all of its values.
func (c *compiler) values(exprs []ast.Expr, expand bool) list {
	var rest list
	if last := len(exprs) - 1; expand && last >= 0 && isMultiple(exprs[last]) {
		rest = c.multiple(exprs[last])
		exprs = exprs[:last]
		if last == 0 {
			return rest
		}
	}

	singles := make([]expression, len(exprs))
	for i, expr := range exprs {
		singles[i] = c.expression(expr)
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
func (c *compiler) multiple(expr ast.Expr) list {
	defer c.leave()
	line := expr.Line()
	if !c.enter(line) {
		return nil
	}

	call, ok := expr.(*ast.FuncCallExpr)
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
			callee := function(f)
			args := arguments(f)
			f.line = line
			return f.call(callee, args...)
		}
	}

	receiver := c.expression(call.Receiver)
	method := Value(call.Method)
	return func(f *frame) []Value {
		self := receiver(f)
		f.line = line
		callee := f.index(self, method)
		args := append([]Value{self}, arguments(f)...)
		f.line = line
		return f.call(callee, args...)
	}
}
