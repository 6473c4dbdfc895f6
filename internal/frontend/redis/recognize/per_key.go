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
	analysis := &perKeyAnalysis{}
	for len(chunk) > 0 && analysis.accumulator(chunk[0]) {
		chunk = chunk[1:]
	}
	if len(chunk) == 0 || !analysis.loop(chunk[0]) || analysis.writes != 1 {
		return nil
	}

	// The statements after the loop cannot see its variables.
	analysis.index = ""
	analysis.key = ""
	if !analysis.accumulates(chunk[1:], false) || (analysis.usesLength && analysis.leavesHoles) || analysis.size > maxPerKeySize {
		return nil
	}
	return &analysis.script
}

// perKeyAnalysis walks a script once. A method that "accepts" a piece of syntax reports whether the
// piece is allowed, and also records it here: it may add to size and writes, set the flags, and
// fill in script. So each piece must be passed to such a method only once.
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
func (a *perKeyAnalysis) accumulator(stmt ast.Stmt) bool {
	local, ok := stmt.(*ast.LocalAssignStmt)
	if !ok || len(local.Names) != 1 || len(local.Exprs) != 1 || !a.declare(local.Names[0]) {
		return false
	}

	switch table, ok := local.Exprs[0].(*ast.TableExpr); {
	case ok && len(table.Fields) == 0:
		a.lists = append(a.lists, local.Names[0])
	case isInt(local.Exprs[0], 0):
		a.counters = append(a.counters, local.Names[0])
	default:
		return false
	}
	return true
}

// loop accepts a loop over all keys whose body is one if statement.
func (a *perKeyAnalysis) loop(stmt ast.Stmt) bool {
	var body []ast.Stmt
	switch stmt := stmt.(type) {
	case *ast.NumberForStmt:
		visitsAllKeys := isInt(stmt.Init, 1) && isKeyCount(stmt.Limit) && (stmt.Step == nil || isInt(stmt.Step, 1))
		if !visitsAllKeys || !a.declare(stmt.Name) {
			return false
		}
		a.index = stmt.Name
		body = stmt.Stmts
	case *ast.GenericForStmt:
		if !iteratesKeys(stmt) || !a.declare(stmt.Names[0]) {
			return false
		}
		a.index = stmt.Names[0]
		if !a.declare(stmt.Names[1]) {
			return false
		}
		a.key = stmt.Names[1]
		body = stmt.Stmts
	}

	if len(body) != 1 {
		return false
	}
	test, ok := body[0].(*ast.IfStmt)
	return ok && a.guard(test.Condition) && a.accumulates(test.Then, true) && a.accumulates(test.Else, false)
}

// guard accepts the test whether a key has the client's value.
func (a *perKeyAnalysis) guard(expr ast.Expr) (ok bool) {
	equal, ok := expr.(*ast.RelationalOpExpr)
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
func (a *perKeyAnalysis) write(expr ast.Expr) (ok bool) {
	switch name, args := a.keyCommand(expr); {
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
func (a *perKeyAnalysis) keyCommand(expr ast.Expr) (name string, args []ast.Expr) {
	call, ok := expr.(*ast.FuncCallExpr)
	if !ok || len(call.Args) < 2 || !(isMember(call.Func, "redis", "call") || isMember(call.Func, "redis", "pcall")) {
		return "", nil
	}

	word, ok := call.Args[0].(*ast.StringExpr)
	if !ok || !a.isKey(call.Args[1]) {
		return "", nil
	}
	return strings.ToUpper(word.Value), call.Args[2:]
}

func (a *perKeyAnalysis) isKey(expr ast.Expr) bool {
	element, ok := expr.(*ast.AttrGetExpr)
	return isIdent(expr, a.key) || (ok && isIdent(element.Object, "KEYS") && isIdent(element.Key, a.index))
}

// argument accepts ARGV[n], ARGV[i] and ARGV[i + n].
func (a *perKeyAnalysis) argument(expr ast.Expr) (ref ArgRef, ok bool) {
	element, ok := expr.(*ast.AttrGetExpr)
	if !ok || !isIdent(element.Object, "ARGV") {
		return ref, false
	}

	offset := element.Key
	if isIdent(offset, a.index) {
		return ArgRef{perKey: true}, true
	}
	if sum, ok := offset.(*ast.ArithmeticOpExpr); ok && sum.Operator == "+" && isIdent(sum.Lhs, a.index) {
		ref.perKey = true
		offset = sum.Rhs
	}
	ref.offset, ok = intOf(offset)
	return ref, ok
}

// accumulates accepts statements that only build the reply. With mayWrite, they may contain the
// write, in a place where it is always executed.
func (a *perKeyAnalysis) accumulates(block []ast.Stmt, mayWrite bool) bool {
	return !slices.ContainsFunc(block, func(stmt ast.Stmt) bool { return !a.statement(stmt, mayWrite) })
}

func (a *perKeyAnalysis) statement(stmt ast.Stmt, mayWrite bool) bool {
	a.size++
	switch stmt := stmt.(type) {
	case *ast.FuncCallStmt:
		if call, ok := stmt.Expr.(*ast.FuncCallExpr); ok && isMember(call.Func, "table", "insert") && len(call.Args) == 2 {
			a.usesLength = true
			return isOneOf(call.Args[0], a.lists) && a.scalar(call.Args[1], mayWrite)
		}
		return mayWrite && a.write(stmt.Expr)
	case *ast.AssignStmt:
		if len(stmt.Lhs) != 1 || len(stmt.Rhs) != 1 {
			return false
		}
		if element, ok := stmt.Lhs[0].(*ast.AttrGetExpr); ok {
			return a.element(element) && a.scalar(stmt.Rhs[0], mayWrite)
		}
		return isOneOf(stmt.Lhs[0], a.counters) && a.number(stmt.Rhs[0], mayWrite)
	case *ast.ReturnStmt:
		return a.index == "" && len(stmt.Exprs) == 1 && (isOneOf(stmt.Exprs[0], a.lists) || a.scalar(stmt.Exprs[0], false))
	}
	return false
}

// element accepts list[i] and list[#list + 1].
func (a *perKeyAnalysis) element(expr *ast.AttrGetExpr) bool {
	list, ok := expr.Object.(*ast.IdentExpr)
	if !ok || !isOneOf(list, a.lists) {
		return false
	}
	if isIdent(expr.Key, a.index) {
		a.leavesHoles = true
		return true
	}

	sum, ok := expr.Key.(*ast.ArithmeticOpExpr)
	if !ok || sum.Operator != "+" || !isInt(sum.Rhs, 1) {
		return false
	}
	a.usesLength = true
	length, ok := sum.Lhs.(*ast.UnaryLenOpExpr)
	return ok && isIdent(length.Expr, list.Value)
}

// scalar accepts a constant, the loop's key, a number, or a comparison of numbers.
func (a *perKeyAnalysis) scalar(expr ast.Expr, mayWrite bool) bool {
	switch expr := expr.(type) {
	case *ast.TrueExpr, *ast.FalseExpr:
		return true
	case *ast.StringExpr:
		return len(expr.Value) <= maxPerKeyString
	case *ast.RelationalOpExpr:
		return a.number(expr.Lhs, mayWrite) && a.number(expr.Rhs, mayWrite)
	}
	return a.isKey(expr) || a.number(expr, mayWrite)
}

// number accepts arithmetic on constants, counters, lengths, the loop's index and the write.
func (a *perKeyAnalysis) number(expr ast.Expr, mayWrite bool) bool {
	a.size++
	switch expr := expr.(type) {
	case *ast.NumberExpr:
		return true
	case *ast.UnaryLenOpExpr:
		a.usesLength = a.usesLength || !isKeyCount(expr)
		return isKeyCount(expr) || isOneOf(expr.Expr, a.lists)
	case *ast.ArithmeticOpExpr:
		return a.number(expr.Lhs, mayWrite) && a.number(expr.Rhs, mayWrite)
	case *ast.FuncCallExpr:
		return mayWrite && a.write(expr)
	}
	return isOneOf(expr, a.counters) || isIdent(expr, a.index)
}

func isOneOf(expr ast.Expr, variables []string) bool {
	variable, ok := expr.(*ast.IdentExpr)
	return ok && slices.Contains(variables, variable.Value)
}

func isMember(expr ast.Expr, table, name string) bool {
	member, ok := expr.(*ast.AttrGetExpr)
	if !ok || !isIdent(member.Object, table) {
		return false
	}
	key, ok := member.Key.(*ast.StringExpr)
	return ok && key.Value == name
}

func isKeyCount(expr ast.Expr) bool {
	length, ok := expr.(*ast.UnaryLenOpExpr)
	return ok && isIdent(length.Expr, "KEYS")
}

func intOf(expr ast.Expr) (n int, ok bool) {
	number, ok := expr.(*ast.NumberExpr)
	if !ok {
		return 0, false
	}
	parsed, err := strconv.ParseInt(number.Value, 10, 16)
	return int(parsed), err == nil
}

func isInt(expr ast.Expr, want int) bool {
	n, ok := intOf(expr)
	return ok && n == want
}
