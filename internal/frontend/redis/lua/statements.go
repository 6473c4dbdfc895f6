package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

type statement func(f *frame) flow

// flow says how execution continues after a statement.
type flow int

const (
	proceed flow = iota
	broke
	returned
)

// afterLoop returns the flow of a loop whose body has ended it.
func (fl flow) afterLoop() flow {
	if fl == broke {
		return proceed
	}
	return fl
}

// block compiles statements in a scope of their own.
func (c *compiler) block(stmts []ast.Stmt) statement {
	defer c.endScope(len(c.scope))
	return c.sequence(stmts)
}

func (c *compiler) sequence(stmts []ast.Stmt) statement {
	compiled, lines := make([]statement, len(stmts)), make([]int, len(stmts))
	for i, s := range stmts {
		compiled[i], lines[i] = c.statement(s), s.Line()
	}
	return func(f *frame) flow {
		for i, run := range compiled {
			f.at(lines[i])
			if fl := run(f); fl != proceed {
				return fl
			}
		}
		return proceed
	}
}

// loopBody compiles the body of a loop, whose variables stay in scope.
func (c *compiler) loopBody(stmts []ast.Stmt) statement {
	c.loops++
	body := c.sequence(stmts)
	c.loops--
	return func(f *frame) flow {
		f.spend(1) // the body may be empty
		return body(f)
	}
}

func (c *compiler) statement(s ast.Stmt) statement {
	defer c.leave()
	if !c.enter(s.Line()) {
		return nil
	}
	switch s := s.(type) {
	case *ast.LocalAssignStmt:
		return c.local(s)
	case *ast.AssignStmt:
		return c.assignment(s.Lhs, c.values(s.Rhs, true))
	case *ast.FuncDefStmt:
		return c.definition(s)
	case *ast.FuncCallStmt:
		call := c.multiple(s.Expr)
		return func(f *frame) flow { call(f); return proceed }
	case *ast.DoBlockStmt:
		return c.block(s.Stmts)
	case *ast.IfStmt:
		condition, then, otherwise := c.expression(s.Condition), c.block(s.Then), c.block(s.Else)
		return func(f *frame) flow {
			if isTrue(condition(f)) {
				return then(f)
			}
			return otherwise(f)
		}
	case *ast.WhileStmt:
		return c.while(s)
	case *ast.RepeatStmt:
		return c.repeat(s)
	case *ast.NumberForStmt:
		return c.numericFor(s)
	case *ast.GenericForStmt:
		return c.genericFor(s)
	case *ast.ReturnStmt:
		values := c.values(s.Exprs, true)
		return func(f *frame) flow { f.results = values(f); return returned }
	case *ast.BreakStmt:
		if c.loops == 0 {
			c.fail(s.Line(), "no loop to break")
		}
		return func(*frame) flow { return broke }
	}
	c.fail(s.Line(), "Lua 5.1 has neither goto nor labels")
	return nil
}

func (c *compiler) local(s *ast.LocalAssignStmt) statement {
	// The parser represents "local function f" like "local f = function", but records the last line
	// only for the former, in which the function can refer to itself.
	if s.LastLine() != 0 {
		slot := c.declare(s.Names[0])
		function := c.expression(s.Exprs[0])
		return func(f *frame) flow {
			f.bind(slot, 1, nil)
			*f.cells[slot] = function(f)
			return proceed
		}
	}
	values := c.values(s.Exprs, true)
	slot, n := c.declare(s.Names...), len(s.Names)
	return func(f *frame) flow { f.bind(slot, n, values(f)); return proceed }
}

// definition compiles "function name() ... end".
func (c *compiler) definition(s *ast.FuncDefStmt) statement {
	name, parameters := s.Name.Func, s.Func.ParList.Names
	if name == nil {
		name = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: &ast.StringExpr{Value: s.Name.Method}}
		parameters = append([]string{"self"}, parameters...)
	}
	function := c.closure(parameters, s.Func)
	return c.assignment([]ast.Expr{name}, func(f *frame) []Value { return []Value{function(f)} })
}

// target is the left side of an assignment: object[key], a local variable or a global one.
type target struct {
	object, key         expression
	lateObject, lateKey bool // see isReadLate
	slot                int
	name                string
}

// assignment evaluates all expressions before it assigns anything, from right to left as Redis does.
func (c *compiler) assignment(lhs []ast.Expr, rhs list) statement {
	targets := make([]target, len(lhs))
	for i, e := range lhs {
		switch e := e.(type) {
		case *ast.AttrGetExpr:
			// A variable that a later target assigns is copied first.
			isLate := func(operand ast.Expr) bool {
				return c.isReadLate(operand) && !slices.ContainsFunc(lhs[i+1:], func(later ast.Expr) bool {
					variable, ok := later.(*ast.IdentExpr)
					return ok && variable.Value == operand.(*ast.IdentExpr).Value
				})
			}
			targets[i] = target{object: c.expression(e.Object), key: c.expression(e.Key), lateObject: isLate(e.Object), lateKey: isLate(e.Key)}
		case *ast.IdentExpr:
			targets[i] = target{slot: c.slotOf(e.Value), name: e.Value}
		}
	}
	return func(f *frame) flow {
		f.spend(len(targets) - 1)
		operands := make([]Value, 0, 4) // the object and key of each target that has them
		for _, t := range targets {
			if t.object != nil {
				operands = append(operands, t.object(f), t.key(f))
			}
		}
		values := Args(rhs(f))
		for i := len(targets); i > 0; i-- {
			switch t, n := targets[i-1], len(operands); {
			case t.object != nil:
				if t.lateObject {
					operands[n-2] = t.object(f)
				}
				if t.lateKey {
					operands[n-1] = t.key(f)
				}
				f.setIndex(operands[n-2], operands[n-1], values.At(i))
				operands = operands[:n-2]
			case t.slot >= 0:
				*f.cells[t.slot] = values.At(i)
			default:
				f.globals[t.name] = values.At(i)
			}
		}
		return proceed
	}
}

func (c *compiler) while(s *ast.WhileStmt) statement {
	defer c.endScope(len(c.scope))
	condition := c.expression(s.Condition)
	body := c.loopBody(s.Stmts)
	return func(f *frame) flow {
		for isTrue(condition(f)) {
			if fl := body(f); fl != proceed {
				return fl.afterLoop()
			}
		}
		return proceed
	}
}

func (c *compiler) repeat(s *ast.RepeatStmt) statement {
	defer c.endScope(len(c.scope))
	body := c.loopBody(s.Stmts)
	condition := c.expression(s.Condition) // it sees the body's variables
	return func(f *frame) flow {
		for {
			if fl := body(f); fl != proceed || isTrue(condition(f)) {
				return fl.afterLoop()
			}
		}
	}
}

func (c *compiler) numericFor(s *ast.NumberForStmt) statement {
	step := s.Step
	if step == nil {
		step = &ast.NumberExpr{Value: "1"}
	}
	control := c.values([]ast.Expr{s.Init, s.Limit, step}, false)
	slot := c.declare(s.Name)
	defer c.endScope(slot)
	body := c.loopBody(s.Stmts)
	return func(f *frame) flow {
		args := control(f)
		i, limit, step := f.NumberArg(args, 1), f.NumberArg(args, 2), f.NumberArg(args, 3)
		// Lua subtracts the step and adds it again, which can round.
		for i = i - step + step; (step > 0 && i <= limit) || (step <= 0 && i >= limit); i += step {
			f.cells[slot] = new(Value(i))
			if fl := body(f); fl != proceed {
				return fl.afterLoop()
			}
		}
		return proceed
	}
}

func (c *compiler) genericFor(s *ast.GenericForStmt) statement {
	control, line := c.values(s.Exprs, true), s.Line()
	slot, n := c.declare(s.Names...), len(s.Names)
	defer c.endScope(slot)
	body := c.loopBody(s.Stmts)
	return func(f *frame) flow {
		args := Args(control(f))
		for previous := args.At(3); ; {
			f.line = line
			values := Args(f.call(args.At(1), args.At(2), previous))
			if previous = values.At(1); previous == nil {
				return proceed
			}
			f.bind(slot, n, values)
			if fl := body(f); fl != proceed {
				return fl.afterLoop()
			}
		}
	}
}
