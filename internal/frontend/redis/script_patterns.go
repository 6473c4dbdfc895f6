package redis

import (
	"strconv"
	"strings"
	"time"

	"github.com/yuin/gopher-lua/ast"
)

// Nearly all scripts that libraries send do one of two things, each in its own words: if a key has the value ARGV[1], they delete it or
// begin its lifetime anew. learn recognises them. It follows a script three times: for a missing key, for another value, and for this
// value. If nothing else matters to the script, it need not run (quick.go).

// knownScript is what such a script does with its only key.
type knownScript struct {
	extends int           // the argument with the new lifetime; 0: the script deletes the key
	each    time.Duration // the unit of that
	replies [3]any        // by standing: int64 or nil
}

// keyState says how the value of a key compares with ARGV[1].
type keyState int

const (
	absent keyState = iota
	another
	same
)

// What a script handles while learn goes through it: nil, bool, int64 and string as they are, and:
type (
	keyName  struct{}
	argument int      // ARGV[n]
	stranger struct{} // a text that is not ARGV[1]
)

// classify returns what the script does, or nil if it is not usual.
func classify(chunk []ast.Stmt) *knownScript {
	u := &knownScript{}
	for s := absent; s <= same; s++ {
		l := &trace{key: s, locals: make(map[string]any)}
		reply, _ := l.run(chunk)
		switch reply {
		case true:
			reply = int64(1)
		case false:
			reply = nil
		}
		if _, parseInt := reply.(int64); l.lost || reply != nil && !parseInt || l.done != (s == same) {
			return nil
		}
		u.replies[s], u.extends, u.each = reply, l.extends, l.each
	}
	return u
}

// trace is one way through a script.
type trace struct {
	key     keyState
	locals  map[string]any
	done    bool // the key was changed, as extends and each say
	extends int
	each    time.Duration
	lost    bool // the script does or reads something else
}

func (l *trace) giveUp() any {
	l.lost = true
	return nil
}

// run goes through a block, whose variables end with it.
func (l *trace) run(block []ast.Stmt) (reply any, returned bool) {
	var own []string
	defer func() {
		for _, name := range own {
			delete(l.locals, name)
		}
	}()
	for _, s := range block {
		if l.lost {
			return nil, true
		}
		switch s := s.(type) {
		case *ast.LocalAssignStmt:
			if len(s.Names) != 1 || len(s.Exprs) != 1 {
				return l.giveUp(), true
			}
			v := l.eval(s.Exprs[0])
			if !l.declare(s.Names[0], v) {
				return nil, true
			}
			own = append(own, s.Names[0])
		case *ast.AssignStmt:
			if !l.assign(s) {
				return l.giveUp(), true
			}
		case *ast.FuncCallStmt:
			l.eval(s.Expr)
		case *ast.IfStmt:
			branch := s.Else
			if truth(l.eval(s.Condition)) {
				branch = s.Then
			}
			if reply, returned = l.run(branch); returned {
				return reply, true
			}
		case *ast.GenericForStmt:
			if reply, returned = l.forKeys(s); returned {
				return reply, true
			}
		case *ast.ReturnStmt:
			if len(s.Exprs) != 1 {
				return l.giveUp(), true
			}
			return l.eval(s.Exprs[0]), true
		default:
			return l.giveUp(), true
		}
	}
	return nil, false
}

// declare makes a variable. One that hides another, or what scripts are given, is nothing usual.
func (l *trace) declare(name string, v any) bool {
	_, known := l.locals[name]
	if known || strings.Contains(" redis KEYS ARGV ipairs ", " "+name+" ") {
		l.lost = true
		return false
	}
	l.locals[name] = v
	return true
}

func (l *trace) assign(s *ast.AssignStmt) bool {
	if len(s.Lhs) != 1 || len(s.Rhs) != 1 {
		return false
	}
	name, ok := s.Lhs[0].(*ast.IdentExpr)
	if !ok {
		return false
	}
	if _, ok = l.locals[name.Value]; ok {
		l.locals[name.Value] = l.eval(s.Rhs[0])
	}
	return ok
}

// forKeys is a loop over the only key.
func (l *trace) forKeys(s *ast.GenericForStmt) (reply any, returned bool) {
	if len(s.Exprs) != 1 || len(s.Names) != 2 {
		return l.giveUp(), true
	}
	f, ok := s.Exprs[0].(*ast.FuncCallExpr)
	if !ok || f.Receiver != nil || len(f.Args) != 1 || !isIdent(f.Func, "ipairs") || !isIdent(f.Args[0], "KEYS") {
		return l.giveUp(), true
	}
	if !l.declare(s.Names[0], int64(1)) || !l.declare(s.Names[1], keyName{}) {
		return nil, true
	}
	defer delete(l.locals, s.Names[0])
	defer delete(l.locals, s.Names[1])
	return l.run(s.Stmts)
}

func isIdent(e ast.Expr, name string) bool {
	i, ok := e.(*ast.IdentExpr)
	return ok && i.Value == name
}

func truth(v any) bool { return v != nil && v != false }

func (l *trace) eval(e ast.Expr) any {
	switch e := e.(type) {
	case *ast.NilExpr:
		return nil
	case *ast.TrueExpr:
		return true
	case *ast.FalseExpr:
		return false
	case *ast.StringExpr:
		return e.Value
	case *ast.NumberExpr:
		if n, err := strconv.ParseInt(e.Value, 10, 32); err == nil {
			return n
		}
	case *ast.UnaryMinusOpExpr:
		if n, ok := l.eval(e.Expr).(int64); ok {
			return -n
		}
	case *ast.UnaryNotOpExpr:
		return !truth(l.eval(e.Expr))
	case *ast.IdentExpr:
		if v, ok := l.locals[e.Value]; ok {
			return v
		}
	case *ast.ArithmeticOpExpr:
		a, ok := l.eval(e.Lhs).(int64)
		b, ok2 := l.eval(e.Rhs).(int64)
		if ok && ok2 && e.Operator == "+" {
			return a + b
		}
	case *ast.LogicalOpExpr:
		a := l.eval(e.Lhs)
		if truth(a) == (e.Operator == "or") {
			return a
		}
		return l.eval(e.Rhs)
	case *ast.RelationalOpExpr:
		return l.compare(e.Operator, l.eval(e.Lhs), l.eval(e.Rhs))
	case *ast.AttrGetExpr:
		return l.element(e)
	case *ast.FuncCallExpr:
		return l.call(e)
	}
	return l.giveUp()
}

// element is KEYS[1] or ARGV[n].
func (l *trace) element(e *ast.AttrGetExpr) any {
	n, ok := l.eval(e.Key).(int64)
	switch {
	case ok && n == 1 && isIdent(e.Object, "KEYS"):
		return keyName{}
	case ok && n > 0 && n < quickWords-2 && isIdent(e.Object, "ARGV"):
		return argument(n)
	}
	return l.giveUp()
}

// compare returns only results that are certain.
func (l *trace) compare(operator string, a, b any) any {
	if operator != "==" && operator != "~=" || !comparable(a, b) || !comparable(b, a) {
		return l.giveUp()
	}
	return (a == b) == (operator == "==")
}

// comparable reports whether the result of a == b is certain, even if a is an unknown text.
func comparable(a, b any) bool {
	switch a := a.(type) {
	case keyName:
		return !isText(b)
	case stranger:
		return !isText(b) || b == argument(1)
	case argument:
		return !isText(b) || a == b || a == 1 && b == stranger{}
	}
	return true
}

func isText(v any) bool {
	switch v.(type) {
	case string, keyName, stranger, argument:
		return true
	}
	return false
}

// call is redis.call or redis.pcall about the key, which is changed once at most.
func (l *trace) call(e *ast.FuncCallExpr) any {
	f, ok := e.Func.(*ast.AttrGetExpr)
	if !ok || e.Receiver != nil || !isIdent(f.Object, "redis") || len(e.Args) < 2 {
		return l.giveUp()
	}
	if name := l.eval(f.Key); name != "call" && name != "pcall" {
		return l.giveUp()
	}
	word, _ := l.eval(e.Args[0]).(string)
	if l.eval(e.Args[1]) != (keyName{}) || l.done {
		return l.giveUp()
	}
	word = strings.ToUpper(word)
	switch {
	case len(e.Args) == 2 && word == "GET":
		return [...]any{false, stranger{}, argument(1)}[l.key]
	case len(e.Args) == 2 && word == "EXISTS":
		return [...]any{int64(0), int64(1), int64(1)}[l.key]
	case len(e.Args) == 2 && l.key == same && (word == "DEL" || word == "UNLINK"):
		l.done = true
		return int64(1)
	case len(e.Args) == 3 && l.key == same && (word == "PEXPIRE" || word == "EXPIRE"):
		if n, ok := l.eval(e.Args[2]).(argument); ok {
			if l.done, l.extends, l.each = true, int(n), time.Second; word == "PEXPIRE" {
				l.each = time.Millisecond
			}
			return int64(1)
		}
	}
	return l.giveUp()
}
