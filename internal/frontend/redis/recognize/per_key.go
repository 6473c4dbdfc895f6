package recognize

import (
	"slices"
	"strconv"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// Redisson renews all of a process's locks with one script, and Redlock libraries release several
// keys with one. Such a script treats each key independently:
//
//	local result = {}
//	for i = 1, #KEYS do
//	  if redis.call('hexists', KEYS[i], ARGV[i + 1]) == 1 then
//	    redis.call('pexpire', KEYS[i], ARGV[1])
//	    table.insert(result, 1)
//	  else
//	    table.insert(result, 0)
//	  end
//	end
//	return result
//
// It needs no read, and so cannot conflict: one Txn compares and changes all keys, and reports which
// of them matched. The interpreter then runs the script against that report, to compute the reply.
//
// PerKey accepts only this shape, with GET or HEXISTS as the test and EXPIRE, PEXPIRE or DEL
// as the write. All other statements may only accumulate the reply in local variables.

// PerKeyScript describes such a script.
type PerKeyScript struct {
	Hash  bool
	Value ArgRef // the string or the hash field that a key must have
	TTL   ArgRef
	Unit  string // of TTL, or "" if the script deletes the keys
}

// ArgRef is ARGV[offset] or, with perKey, ARGV[i + offset] for KEYS[i].
type ArgRef struct {
	perKey bool
	offset int
}

// From returns the argument for keys[i].
func (r ArgRef) From(argv []string, i int) (arg string, ok bool) {
	index := r.offset - 1
	if r.perKey {
		index += i + 1
	}
	if index < 0 || index >= len(argv) {
		return "", false
	}
	return argv[index], true
}

// With the most keys that a script can have, one within these limits stays below the frontend's
// limits for instructions and replies.
const (
	maxPerKeySize   = 50  // statements and numeric expressions
	maxPerKeyString = 512 // bytes in a constant
)

// PerKey returns what a script does to each key, or nil if it is not of that shape. The
// script runs after its writes have been committed, so it must be unable to raise an error.
func PerKey(chunk []ast.Stmt) *PerKeyScript {
	a := &perKeyAnalysis{}
	for len(chunk) > 0 && a.accumulator(chunk[0]) {
		chunk = chunk[1:]
	}
	if len(chunk) == 0 || !a.loop(chunk[0]) || a.writes != 1 {
		return nil
	}
	a.index, a.key = "", ""
	if !a.accumulates(chunk[1:], false) || (a.usesLength && a.leavesHoles) || a.size > maxPerKeySize {
		return nil
	}
	return &a.script
}

type perKeyAnalysis struct {
	script          PerKeyScript
	counters, lists []string // the local variables that accumulate the reply
	index, key      string   // the loop's variables; key is empty in a numeric loop
	writes, size    int
	// The length of a list with holes is an error.
	usesLength, leavesHoles bool
}

// declare reports whether a new variable shadows nothing that the analysis relies on.
func (a *perKeyAnalysis) declare(name string) bool {
	return name != a.index && !slices.Contains(a.counters, name) && !slices.Contains(a.lists, name) &&
		!slices.Contains([]string{"redis", "table", "ipairs", "KEYS", "ARGV"}, name)
}

// accumulator accepts "local name = {}" and "local name = 0".
func (a *perKeyAnalysis) accumulator(s ast.Stmt) bool {
	l, ok := s.(*ast.LocalAssignStmt)
	if !ok || len(l.Names) != 1 || len(l.Exprs) != 1 || !a.declare(l.Names[0]) {
		return false
	}
	switch table, ok := l.Exprs[0].(*ast.TableExpr); {
	case ok && len(table.Fields) == 0:
		a.lists = append(a.lists, l.Names[0])
	case isInt(l.Exprs[0], 0):
		a.counters = append(a.counters, l.Names[0])
	default:
		return false
	}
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
		a.script.Value, ok = a.argument(equal.Rhs)
		return ok
	case name == "HEXISTS" && len(args) == 1 && isInt(equal.Rhs, 1):
		a.script.Hash = true
		a.script.Value, ok = a.argument(args[0])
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
		a.script.Unit = expireUnits[name]
		a.script.TTL, ok = a.argument(args[0])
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
func (a *perKeyAnalysis) argument(e ast.Expr) (ref ArgRef, ok bool) {
	element, ok := e.(*ast.AttrGetExpr)
	if !ok || !isIdent(element.Object, "ARGV") {
		return ref, false
	}
	offset := element.Key
	if isIdent(offset, a.index) {
		return ArgRef{perKey: true}, true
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
	return !slices.ContainsFunc(block, func(s ast.Stmt) bool { return !a.statement(s, mayWrite) })
}

func (a *perKeyAnalysis) statement(s ast.Stmt, mayWrite bool) bool {
	a.size++
	switch s := s.(type) {
	case *ast.FuncCallStmt:
		if call, ok := s.Expr.(*ast.FuncCallExpr); ok && isMember(call.Func, "table", "insert") && len(call.Args) == 2 {
			a.usesLength = true
			return isOneOf(call.Args[0], a.lists) && a.isScalar(call.Args[1], mayWrite)
		}
		return mayWrite && a.write(s.Expr)
	case *ast.AssignStmt:
		if len(s.Lhs) != 1 || len(s.Rhs) != 1 {
			return false
		}
		if element, ok := s.Lhs[0].(*ast.AttrGetExpr); ok {
			return a.isElement(element) && a.isScalar(s.Rhs[0], mayWrite)
		}
		return isOneOf(s.Lhs[0], a.counters) && a.isNumber(s.Rhs[0], mayWrite)
	case *ast.ReturnStmt:
		return a.index == "" && len(s.Exprs) == 1 && (isOneOf(s.Exprs[0], a.lists) || a.isScalar(s.Exprs[0], false))
	}
	return false
}

// isElement accepts list[i] and list[#list + 1].
func (a *perKeyAnalysis) isElement(e *ast.AttrGetExpr) bool {
	list, ok := e.Object.(*ast.IdentExpr)
	if !ok || !isOneOf(list, a.lists) {
		return false
	}
	if isIdent(e.Key, a.index) {
		a.leavesHoles = true
		return true
	}
	sum, ok := e.Key.(*ast.ArithmeticOpExpr)
	if !ok || sum.Operator != "+" || !isInt(sum.Rhs, 1) {
		return false
	}
	a.usesLength = true
	length, ok := sum.Lhs.(*ast.UnaryLenOpExpr)
	return ok && isIdent(length.Expr, list.Value)
}

// isScalar accepts a constant, the loop's key, a number, or a comparison of numbers.
func (a *perKeyAnalysis) isScalar(e ast.Expr, mayWrite bool) bool {
	switch e := e.(type) {
	case *ast.TrueExpr, *ast.FalseExpr:
		return true
	case *ast.StringExpr:
		return len(e.Value) <= maxPerKeyString
	case *ast.RelationalOpExpr:
		return a.isNumber(e.Lhs, mayWrite) && a.isNumber(e.Rhs, mayWrite)
	}
	return a.isKey(e) || a.isNumber(e, mayWrite)
}

// isNumber accepts arithmetic on constants, counters, lengths, the loop's index and the write.
func (a *perKeyAnalysis) isNumber(e ast.Expr, mayWrite bool) bool {
	a.size++
	switch e := e.(type) {
	case *ast.NumberExpr:
		return true
	case *ast.UnaryLenOpExpr:
		a.usesLength = a.usesLength || !isKeyCount(e)
		return isKeyCount(e) || isOneOf(e.Expr, a.lists)
	case *ast.ArithmeticOpExpr:
		return a.isNumber(e.Lhs, mayWrite) && a.isNumber(e.Rhs, mayWrite)
	case *ast.FuncCallExpr:
		return mayWrite && a.write(e)
	}
	return isOneOf(e, a.counters) || isIdent(e, a.index)
}

func isOneOf(e ast.Expr, variables []string) bool {
	variable, ok := e.(*ast.IdentExpr)
	return ok && slices.Contains(variables, variable.Value)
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
