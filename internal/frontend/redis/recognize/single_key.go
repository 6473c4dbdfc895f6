package recognize

import (
	"slices"
	"strconv"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// Most lock libraries use scripts that do the same few things in different words: set KEYS[1] to
// ARGV[1] if it is absent, or delete or renew it if it has that value. SingleKey recognises them by
// executing the script symbolically, once for each KeyState. If nothing else can influence the
// script, the fast path replaces it with one lock table command.

// KeyState says how a key compares with the value in a command.
type KeyState int

// The states of a key.
const (
	Absent KeyState = iota
	Different
	Matching
)

// Replies holds the reply for each state in which a command finds its key.
type Replies [3]any

// OK stands for the status reply of a successful SET.
type OK struct{}

// SingleKeyScript describes a recognised script. Each of its replies is nil, an int64 or OK.
type SingleKeyScript struct {
	NumArgs int    // it refers to ARGV up to this index; with fewer arguments, it is interpreted
	Acquire TTLArg // if set, it sets an absent key
	Renew   TTLArg // if set, it renews a matching key
	Release bool   // it deletes a matching key
	Replies Replies
}

// TTLArg locates a TTL among a script's arguments.
type TTLArg struct {
	Index int    // in ARGV, from 1
	Unit  string // EX, PX, EXAT or PXAT
}

// IsSet reports whether the script has such a TTL.
func (a TTLArg) IsSet() bool { return a.Index > 0 }

// A symbolic value is nil, a bool, an int64, a string, OK, or one of these.
type (
	keyName    struct{} // KEYS[1]
	argument   int      // ARGV[n]
	otherValue struct{} // an unknown string that differs from ARGV[1]
)

// SingleKey returns what a script does, or nil if it is not recognised.
func SingleKey(chunk []ast.Stmt) *SingleKeyScript {
	script := &SingleKeyScript{NumArgs: 1}
	var wrote [3]bool
	for state := Absent; state <= Matching; state++ {
		execution := &trace{script: script, state: state, locals: make(map[string]any)}
		result, _ := execution.run(chunk)
		reply, ok := symbolicReply(result)
		if execution.failed || !ok {
			return nil
		}
		script.Replies[state] = reply
		wrote[state] = execution.wrote
	}

	switch {
	case wrote[Absent] != script.Acquire.IsSet(), wrote[Absent] && script.Release:
		return nil
	case !wrote[Matching] && (!wrote[Absent] || script.Replies[Different] != script.Replies[Matching]):
		return nil // a plain acquire cannot tell these two states apart
	}
	return script
}

// symbolicReply converts a script's result into a reply as Redis does, if it is a constant.
func symbolicReply(result any) (reply any, ok bool) {
	switch result {
	case nil, false:
		return nil, true
	case true:
		return int64(1), true
	case OK{}:
		return OK{}, true
	}
	_, ok = result.(int64)
	return result, ok
}

// trace is one symbolic execution of a script.
type trace struct {
	script *SingleKeyScript
	state  KeyState // of the key, including the script's own write
	locals map[string]any
	wrote  bool // the script has made its only write
	failed bool // the script did something that the analysis does not cover
}

func (t *trace) giveUp() any {
	t.failed = true
	return nil
}

// run executes a block, and ends the scope of its local variables.
func (t *trace) run(block []ast.Stmt) (result any, returned bool) {
	for _, stmt := range block {
		if t.failed {
			return nil, true
		}

		switch stmt := stmt.(type) {
		case *ast.LocalAssignStmt:
			if len(stmt.Names) != 1 || len(stmt.Exprs) != 1 || !t.declare(stmt.Names[0], t.eval(stmt.Exprs[0])) {
				return t.giveUp(), true
			}
			defer delete(t.locals, stmt.Names[0])
		case *ast.AssignStmt:
			if !t.assign(stmt) {
				return t.giveUp(), true
			}
		case *ast.FuncCallStmt:
			t.eval(stmt.Expr)
		case *ast.IfStmt:
			branch := stmt.Else
			if isTruthy(t.eval(stmt.Condition)) {
				branch = stmt.Then
			}
			if result, returned = t.run(branch); returned {
				return result, true
			}
		case *ast.GenericForStmt:
			if result, returned = t.forKeys(stmt); returned {
				return result, true
			}
		case *ast.ReturnStmt:
			if len(stmt.Exprs) != 1 {
				return t.giveUp(), true
			}
			return t.eval(stmt.Exprs[0]), true
		default:
			return t.giveUp(), true
		}
	}
	return nil, false
}

// declare creates a local variable. It fails if that would shadow another variable or a global that
// the analysis relies on.
func (t *trace) declare(name string, v any) bool {
	_, shadowsLocal := t.locals[name]
	shadowsGlobal := name == "redis" || name == "KEYS" || name == "ARGV" || name == "ipairs"
	if shadowsLocal || shadowsGlobal {
		return false
	}
	t.locals[name] = v
	return true
}

func (t *trace) assign(stmt *ast.AssignStmt) bool {
	if len(stmt.Lhs) != 1 || len(stmt.Rhs) != 1 {
		return false
	}
	name, ok := stmt.Lhs[0].(*ast.IdentExpr)
	if !ok {
		return false
	}

	if _, ok = t.locals[name.Value]; ok {
		t.locals[name.Value] = t.eval(stmt.Rhs[0])
	}
	return ok
}

// forKeys executes "for i, key in ipairs(KEYS)" for the only key.
func (t *trace) forKeys(stmt *ast.GenericForStmt) (result any, returned bool) {
	if !iteratesKeys(stmt) || !t.declare(stmt.Names[0], int64(1)) || !t.declare(stmt.Names[1], keyName{}) {
		return t.giveUp(), true
	}
	defer delete(t.locals, stmt.Names[0])
	defer delete(t.locals, stmt.Names[1])
	return t.run(stmt.Stmts)
}

// iteratesKeys reports whether stmt is "for i, key in ipairs(KEYS)", with any names.
func iteratesKeys(stmt *ast.GenericForStmt) bool {
	if len(stmt.Exprs) != 1 || len(stmt.Names) != 2 {
		return false
	}
	call, ok := stmt.Exprs[0].(*ast.FuncCallExpr)
	return ok && !call.AdjustRet && len(call.Args) == 1 && isIdent(call.Func, "ipairs") && isIdent(call.Args[0], "KEYS")
}

func isIdent(expr ast.Expr, name string) bool {
	ident, ok := expr.(*ast.IdentExpr)
	return ok && ident.Value == name
}

func isTruthy(v any) bool { return v != nil && v != false }

// exactInt returns n if a Lua number represents it exactly, with a wide margin.
func (t *trace) exactInt(n int64) any {
	if int64(int32(n)) != n {
		return t.giveUp()
	}
	return n
}

func (t *trace) eval(expr ast.Expr) any {
	switch expr := expr.(type) {
	case *ast.NilExpr:
		return nil
	case *ast.TrueExpr:
		return true
	case *ast.FalseExpr:
		return false
	case *ast.StringExpr:
		return expr.Value
	case *ast.NumberExpr:
		if n, err := strconv.ParseInt(expr.Value, 10, 64); err == nil {
			return t.exactInt(n)
		}
	case *ast.UnaryMinusOpExpr:
		if n, ok := t.eval(expr.Expr).(int64); ok {
			return -n
		}
	case *ast.UnaryNotOpExpr:
		return !isTruthy(t.eval(expr.Expr))
	case *ast.UnaryLenOpExpr:
		if isIdent(expr.Expr, "KEYS") {
			return int64(1)
		}
	case *ast.IdentExpr:
		if v, ok := t.locals[expr.Value]; ok {
			return v
		}
	case *ast.ArithmeticOpExpr:
		left, leftOK := t.eval(expr.Lhs).(int64)
		right, rightOK := t.eval(expr.Rhs).(int64)
		if leftOK && rightOK && expr.Operator == "+" {
			return t.exactInt(left + right)
		}
	case *ast.LogicalOpExpr:
		left := t.eval(expr.Lhs)
		if isTruthy(left) == (expr.Operator == "or") {
			return left
		}
		return t.eval(expr.Rhs)
	case *ast.RelationalOpExpr:
		left := t.eval(expr.Lhs)
		right := t.eval(expr.Rhs)
		if (expr.Operator == "==" || expr.Operator == "~=") && isDecidable(left, right) && isDecidable(right, left) {
			return (left == right) == (expr.Operator == "==")
		}
	case *ast.AttrGetExpr:
		return t.element(expr)
	case *ast.FuncCallExpr:
		return t.call(expr)
	}
	return t.giveUp()
}

// element evaluates KEYS[1] or ARGV[index].
func (t *trace) element(expr *ast.AttrGetExpr) any {
	index, ok := t.eval(expr.Key).(int64)
	switch {
	case ok && index == 1 && isIdent(expr.Object, "KEYS"):
		return keyName{}
	case ok && index > 0 && isIdent(expr.Object, "ARGV"):
		t.script.NumArgs = max(t.script.NumArgs, int(index))
		return argument(index)
	}
	return t.giveUp()
}

// isDecidable reports whether comparing the symbolic values a and b gives the same result as
// comparing the real ones, whatever a stands for.
func isDecidable(a, b any) bool {
	switch a := a.(type) {
	case keyName:
		return !isString(b)
	case otherValue:
		return !isString(b) || b == argument(1)
	case argument:
		return !isString(b) || a == b || a == 1 && b == otherValue{}
	case OK:
		return a != b
	}
	return true
}

func isString(v any) bool {
	switch v.(type) {
	case string, keyName, otherValue, argument:
		return true
	}
	return false
}

var expireUnits = map[string]string{"EXPIRE": "EX", "PEXPIRE": "PX", "EXPIREAT": "EXAT", "PEXPIREAT": "PXAT"}

// call evaluates redis.call or redis.pcall on the key.
func (t *trace) call(expr *ast.FuncCallExpr) any {
	member, ok := expr.Func.(*ast.AttrGetExpr)
	if !ok || expr.Receiver != nil || !isIdent(member.Object, "redis") || len(expr.Args) < 2 {
		return t.giveUp()
	}
	if name := t.eval(member.Key); name != "call" && name != "pcall" {
		return t.giveUp()
	}

	args := make([]any, len(expr.Args))
	for i, arg := range expr.Args {
		args[i] = t.eval(arg)
		if word, ok := args[i].(string); ok {
			args[i] = strings.ToUpper(word)
		}
	}
	name, _ := args[0].(string)
	if args[1] != (keyName{}) {
		return t.giveUp()
	}

	args = args[2:]
	switch {
	case name == "GET" && len(args) == 0:
		return [...]any{Absent: false, Different: otherValue{}, Matching: argument(1)}[t.state]
	case name == "EXISTS" && len(args) == 0:
		return [...]int64{Absent: 0, Different: 1, Matching: 1}[t.state]
	case t.wrote: // one write at most
	case name == "SET":
		return t.set(args)
	case t.state != Matching: // the writes below are recognised only for a matching key
	case (name == "DEL" || name == "UNLINK") && len(args) == 0:
		t.wrote = true
		t.state = Absent
		t.script.Release = true
		return int64(1)
	case expireUnits[name] != "" && len(args) == 1:
		if ttlIndex, ok := args[0].(argument); ok {
			t.wrote = true
			t.script.Renew = TTLArg{int(ttlIndex), expireUnits[name]}
			return int64(1)
		}
	}
	return t.giveUp()
}

// set evaluates SET with the value ARGV[1], a TTL from ARGV, and optionally NX.
func (t *trace) set(args []any) any {
	hasNX := len(args) == 4
	switch {
	case hasNX && args[1] == "NX":
		args = []any{args[0], args[2], args[3]}
	case hasNX && args[3] != "NX", !hasNX && len(args) != 3:
		return t.giveUp()
	}

	unit, _ := args[1].(string)
	ttlIndex, ok := args[2].(argument)
	ttl := TTLArg{int(ttlIndex), unit}
	if args[0] != argument(1) || !ok || !slices.Contains([]string{"EX", "PX", "EXAT", "PXAT"}, unit) {
		return t.giveUp()
	}

	switch {
	case t.state == Absent:
		t.wrote = true
		t.state = Matching
		t.script.Acquire = ttl
		return OK{}
	case hasNX && ttl == t.script.Acquire: // another TTL could be invalid, which raises an error
		return false
	case !hasNX && t.state == Matching:
		t.wrote = true
		t.script.Renew = ttl
		return OK{}
	}
	return t.giveUp()
}
