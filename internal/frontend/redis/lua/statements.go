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
	compiled := make([]statement, len(stmts))
	lines := make([]int, len(stmts))
	for i, stmt := range stmts {
		compiled[i] = c.statement(stmt)
		lines[i] = stmt.Line()
	}

	return func(f *frame) flow {
		for i, run := range compiled {
			f.at(lines[i])
			if outcome := run(f); outcome != proceed {
				return outcome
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

func (c *compiler) statement(stmt ast.Stmt) statement {
	defer c.leave()
	if !c.enter(stmt.Line()) {
		return nil
	}

	switch stmt := stmt.(type) {
	case *ast.LocalAssignStmt:
		return c.local(stmt)
	case *ast.AssignStmt:
		return c.assignment(stmt.Lhs, c.values(stmt.Rhs, true))
	case *ast.FuncDefStmt:
		return c.definition(stmt)
	case *ast.FuncCallStmt:
		call := c.multiple(stmt.Expr)
		return func(f *frame) flow {
			call(f)
			return proceed
		}
	case *ast.DoBlockStmt:
		return c.block(stmt.Stmts)
	case *ast.IfStmt:
		condition := c.expression(stmt.Condition)
		then := c.block(stmt.Then)
		otherwise := c.block(stmt.Else)
		return func(f *frame) flow {
			if isTrue(condition(f)) {
				return then(f)
			}
			return otherwise(f)
		}
	case *ast.WhileStmt:
		return c.while(stmt)
	case *ast.RepeatStmt:
		return c.repeat(stmt)
	case *ast.NumberForStmt:
		return c.numericFor(stmt)
	case *ast.GenericForStmt:
		return c.genericFor(stmt)
	case *ast.ReturnStmt:
		values := c.values(stmt.Exprs, true)
		return func(f *frame) flow {
			f.results = values(f)
			return returned
		}
	case *ast.BreakStmt:
		if c.loops == 0 {
			c.fail(stmt.Line(), "no loop to break")
		}
		return func(*frame) flow { return broke }
	}

	c.fail(stmt.Line(), "Lua 5.1 has neither goto nor labels")
	return nil
}

func (c *compiler) local(stmt *ast.LocalAssignStmt) statement {
	// The parser represents "local function f" like "local f = function", but records the last line
	// only for the former, in which the function can refer to itself.
	if stmt.LastLine() != 0 {
		slot := c.declare(stmt.Names[0])
		function := c.expression(stmt.Exprs[0])
		return func(f *frame) flow {
			f.bind(slot, 1, nil)
			*f.cells[slot] = function(f)
			return proceed
		}
	}

	values := c.values(stmt.Exprs, true)
	slot := c.declare(stmt.Names...)
	numNames := len(stmt.Names)
	return func(f *frame) flow {
		f.bind(slot, numNames, values(f))
		return proceed
	}
}

// definition compiles "function name() ... end".
func (c *compiler) definition(stmt *ast.FuncDefStmt) statement {
	name := stmt.Name.Func
	parameters := stmt.Func.ParList.Names
	if name == nil {
		name = &ast.AttrGetExpr{Object: stmt.Name.Receiver, Key: &ast.StringExpr{Value: stmt.Name.Method}}
		parameters = append([]string{"self"}, parameters...)
	}

	function := c.closure(parameters, stmt.Func)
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
	for i, expr := range lhs {
		switch expr := expr.(type) {
		case *ast.AttrGetExpr:
			// A variable that a later target assigns is copied first.
			isLate := func(operand ast.Expr) bool {
				return c.isReadLate(operand) && !slices.ContainsFunc(lhs[i+1:], func(later ast.Expr) bool {
					variable, ok := later.(*ast.IdentExpr)
					return ok && variable.Value == operand.(*ast.IdentExpr).Value
				})
			}
			targets[i] = target{
				object:     c.expression(expr.Object),
				key:        c.expression(expr.Key),
				lateObject: isLate(expr.Object),
				lateKey:    isLate(expr.Key),
			}
		case *ast.IdentExpr:
			targets[i] = target{slot: c.slotOf(expr.Value), name: expr.Value}
		}
	}

	return func(f *frame) flow {
		f.spend(len(targets) - 1)
		operands := make([]Value, 0, 4) // the object and key of each target that has them
		for _, dest := range targets {
			if dest.object != nil {
				operands = append(operands, dest.object(f), dest.key(f))
			}
		}

		values := Args(rhs(f))
		for i := len(targets); i > 0; i-- {
			dest := targets[i-1]
			n := len(operands)
			switch {
			case dest.object != nil:
				if dest.lateObject {
					operands[n-2] = dest.object(f)
				}
				if dest.lateKey {
					operands[n-1] = dest.key(f)
				}
				f.setIndex(operands[n-2], operands[n-1], values.At(i))
				operands = operands[:n-2]
			case dest.slot >= 0:
				*f.cells[dest.slot] = values.At(i)
			default:
				f.globals[dest.name] = values.At(i)
			}
		}
		return proceed
	}
}

func (c *compiler) while(stmt *ast.WhileStmt) statement {
	defer c.endScope(len(c.scope))
	condition := c.expression(stmt.Condition)
	body := c.loopBody(stmt.Stmts)

	return func(f *frame) flow {
		for isTrue(condition(f)) {
			if outcome := body(f); outcome != proceed {
				return outcome.afterLoop()
			}
		}
		return proceed
	}
}

func (c *compiler) repeat(stmt *ast.RepeatStmt) statement {
	defer c.endScope(len(c.scope))
	body := c.loopBody(stmt.Stmts)
	condition := c.expression(stmt.Condition) // it sees the body's variables

	return func(f *frame) flow {
		for {
			if outcome := body(f); outcome != proceed || isTrue(condition(f)) {
				return outcome.afterLoop()
			}
		}
	}
}

func (c *compiler) numericFor(stmt *ast.NumberForStmt) statement {
	step := stmt.Step
	if step == nil {
		step = &ast.NumberExpr{Value: "1"}
	}

	control := c.values([]ast.Expr{stmt.Init, stmt.Limit, step}, false)
	slot := c.declare(stmt.Name)
	defer c.endScope(slot)
	body := c.loopBody(stmt.Stmts)

	return func(f *frame) flow {
		args := control(f)
		i := f.NumberArg(args, 1)
		limit := f.NumberArg(args, 2)
		step := f.NumberArg(args, 3)
		// Lua subtracts the step and adds it again, which can round.
		for i = i - step + step; (step > 0 && i <= limit) || (step <= 0 && i >= limit); i += step {
			f.cells[slot] = new(Value(i))
			if outcome := body(f); outcome != proceed {
				return outcome.afterLoop()
			}
		}
		return proceed
	}
}

func (c *compiler) genericFor(stmt *ast.GenericForStmt) statement {
	control := c.values(stmt.Exprs, true)
	line := stmt.Line()
	slot := c.declare(stmt.Names...)
	numNames := len(stmt.Names)
	defer c.endScope(slot)
	body := c.loopBody(stmt.Stmts)

	return func(f *frame) flow {
		args := Args(control(f))
		for previous := args.At(3); ; {
			f.line = line
			values := Args(f.call(args.At(1), args.At(2), previous))
			previous = values.At(1)
			if previous == nil {
				return proceed
			}

			f.bind(slot, numNames, values)
			if outcome := body(f); outcome != proceed {
				return outcome.afterLoop()
			}
		}
	}
}
