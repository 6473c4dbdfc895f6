package redis

import (
	"slices"
	"strconv"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// classifyPerKey returns what a script does to each key, or nil if it is not of that shape.
func classifyPerKey(chunk []ast.Stmt) *perKeyScript {
	a := &perKeyAnalysis{}
	for len(chunk) > 0 && a.accumulator(chunk[0]) {
		chunk = chunk[1:]
	}
	if len(chunk) == 0 || !a.loop(chunk[0]) || a.writes != 1 {
		return nil
	}
	a.index, a.key = "", ""
	if !a.accumulates(chunk[1:], false) {
		return nil
	}
	return &a.script
}

type perKeyAnalysis struct {
	script       perKeyScript
	accumulators []string
	index, key   string // the loop's variables; key is empty in a numeric loop
	writes       int
}

// declare reports whether a new variable shadows nothing that the analysis relies on.
func (a *perKeyAnalysis) declare(name string) bool {
	return name != a.index && !slices.Contains(a.accumulators, name) &&
		!slices.Contains([]string{"redis", "table", "ipairs", "KEYS", "ARGV"}, name)
}

// accumulator accepts "local name = {}" and "local name = 0".
func (a *perKeyAnalysis) accumulator(s ast.Stmt) bool {
	l, ok := s.(*ast.LocalAssignStmt)
	if !ok || len(l.Names) != 1 || len(l.Exprs) != 1 || !a.declare(l.Names[0]) {
		return false
	}
	if table, ok := l.Exprs[0].(*ast.TableExpr); !isInt(l.Exprs[0], 0) && (!ok || len(table.Fields) > 0) {
		return false
	}
	a.accumulators = append(a.accumulators, l.Names[0])
	return true
}

// loop accepts a loop over all keys whose body is one if statement.
func (a *perKeyAnalysis) loop(s ast.Stmt) bool {
	var body []ast.Stmt
	switch s := s.(type) {
	case *ast.NumberForStmt:
		if !isInt(s.Init, 1) || !isKeyCount(s.Limit) || (s.Step != nil && !isInt(s.Step, 1)) || !a.declare(s.Name) {
			return false
		}
		a.index, body = s.Name, s.Stmts
	case *ast.GenericForStmt:
		if !iteratesKeys(s) || !a.declare(s.Names[0]) {
			return false
		}
		if a.index = s.Names[0]; !a.declare(s.Names[1]) {
			return false
		}
		a.key, body = s.Names[1], s.Stmts
	}
	if len(body) != 1 {
		return false
	}
	test, ok := body[0].(*ast.IfStmt)
	return ok && a.guard(test.Condition) && a.accumulates(test.Then, true) && a.accumulates(test.Else, false)
}

// guard accepts the test whether a key has the client's value.
func (a *perKeyAnalysis) guard(e ast.Expr) (ok bool) {
	equal, ok := e.(*ast.RelationalOpExpr)
	if !ok || equal.Operator != "==" {
		return false
	}
	switch name, args := a.keyCommand(equal.Lhs); {
	case name == "GET" && len(args) == 0:
		a.script.value, ok = a.argument(equal.Rhs)
		return ok
	case name == "HEXISTS" && len(args) == 1 && isInt(equal.Rhs, 1):
		a.script.hash = true
		a.script.value, ok = a.argument(args[0])
		return ok
	}
	return false
}

// write accepts the command that renews or deletes the key.
func (a *perKeyAnalysis) write(e ast.Expr) (ok bool) {
	switch name, args := a.keyCommand(e); {
	case (name == "DEL" || name == "UNLINK") && len(args) == 0:
		ok = true
	case expireUnits[name] != "" && len(args) == 1:
		a.script.unit = expireUnits[name]
		a.script.ttl, ok = a.argument(args[0])
	}
	if ok {
		a.writes++
	}
	return ok
}

// keyCommand returns the name and the remaining arguments of a command on the loop's key, or "".
func (a *perKeyAnalysis) keyCommand(e ast.Expr) (name string, args []ast.Expr) {
	call, ok := e.(*ast.FuncCallExpr)
	if !ok || len(call.Args) < 2 || !(isMember(call.Func, "redis", "call") || isMember(call.Func, "redis", "pcall")) {
		return "", nil
	}
	word, ok := call.Args[0].(*ast.StringExpr)
	if !ok || !a.isKey(call.Args[1]) {
		return "", nil
	}
	return strings.ToUpper(word.Value), call.Args[2:]
}

func (a *perKeyAnalysis) isKey(e ast.Expr) bool {
	element, ok := e.(*ast.AttrGetExpr)
	return isIdent(e, a.key) || (ok && isIdent(element.Object, "KEYS") && isIdent(element.Key, a.index))
}

// argument accepts ARGV[n], ARGV[i] and ARGV[i + n].
func (a *perKeyAnalysis) argument(e ast.Expr) (ref argRef, ok bool) {
	element, ok := e.(*ast.AttrGetExpr)
	if !ok || !isIdent(element.Object, "ARGV") {
		return ref, false
	}
	offset := element.Key
	if isIdent(offset, a.index) {
		return argRef{perKey: true}, true
	}
	if sum, ok := offset.(*ast.ArithmeticOpExpr); ok && sum.Operator == "+" && isIdent(sum.Lhs, a.index) {
		ref.perKey, offset = true, sum.Rhs
	}
	ref.offset, ok = intOf(offset)
	return ref, ok
}

// accumulates accepts statements that only build the reply. With mayWrite, they may contain the
// write, in a place where it is always executed.
func (a *perKeyAnalysis) accumulates(block []ast.Stmt, mayWrite bool) bool {
	return !slices.ContainsFunc(block, func(s ast.Stmt) bool {
		switch s := s.(type) {
		case *ast.FuncCallStmt:
			if call, ok := s.Expr.(*ast.FuncCallExpr); ok && isMember(call.Func, "table", "insert") && len(call.Args) == 2 {
				return !a.isAccumulator(call.Args[0]) || !a.isResult(call.Args[1], mayWrite)
			}
			return !mayWrite || !a.write(s.Expr)
		case *ast.AssignStmt:
			if len(s.Lhs) != 1 || len(s.Rhs) != 1 {
				return true
			}
			element, ok := s.Lhs[0].(*ast.AttrGetExpr)
			indexed := ok && a.isAccumulator(element.Object) && a.isResult(element.Key, false)
			return !(indexed || a.isAccumulator(s.Lhs[0])) || !a.isResult(s.Rhs[0], mayWrite)
		case *ast.ReturnStmt:
			return a.index != "" || len(s.Exprs) != 1 || !a.isResult(s.Exprs[0], false)
		}
		return true
	})
}

func (a *perKeyAnalysis) isAccumulator(e ast.Expr) bool {
	variable, ok := e.(*ast.IdentExpr)
	return ok && slices.Contains(a.accumulators, variable.Value)
}

// isResult accepts an expression over constants, the accumulators and the loop's variables.
func (a *perKeyAnalysis) isResult(e ast.Expr, mayWrite bool) bool {
	switch e := e.(type) {
	case *ast.NumberExpr, *ast.StringExpr, *ast.TrueExpr, *ast.FalseExpr:
		return true
	case *ast.UnaryLenOpExpr:
		return isKeyCount(e) || a.isAccumulator(e.Expr)
	case *ast.ArithmeticOpExpr:
		return a.isResult(e.Lhs, mayWrite) && a.isResult(e.Rhs, mayWrite)
	case *ast.RelationalOpExpr:
		return a.isResult(e.Lhs, mayWrite) && a.isResult(e.Rhs, mayWrite)
	case *ast.FuncCallExpr:
		return mayWrite && a.write(e)
	}
	return a.isAccumulator(e) || isIdent(e, a.index) || a.isKey(e)
}

func isMember(e ast.Expr, table, name string) bool {
	member, ok := e.(*ast.AttrGetExpr)
	if !ok || !isIdent(member.Object, table) {
		return false
	}
	key, ok := member.Key.(*ast.StringExpr)
	return ok && key.Value == name
}

func isKeyCount(e ast.Expr) bool {
	length, ok := e.(*ast.UnaryLenOpExpr)
	return ok && isIdent(length.Expr, "KEYS")
}

func intOf(e ast.Expr) (n int, ok bool) {
	number, ok := e.(*ast.NumberExpr)
	if !ok {
		return 0, false
	}
	parsed, err := strconv.ParseInt(number.Value, 10, 16)
	return int(parsed), err == nil
}

func isInt(e ast.Expr, want int) bool {
	n, ok := intOf(e)
	return ok && n == want
}
