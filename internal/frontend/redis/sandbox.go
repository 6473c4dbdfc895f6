package redis

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// The Lua sandbox bounds the time and memory of a script. It omits the library functions that reach
// outside the interpreter, and string patterns, whose running time is unbounded. Strings and sparse
// arrays can grow much faster than the instruction count, so the operations that create them are
// charged to the script's instruction budget.

var errLongString = "string is longer than the limit of " + strconv.Itoa(maxString) + " bytes"

// Names of internal globals. They are not identifiers, so a script cannot refer to them.
const concatName, gapName = "a..b", "a[b]"

// compile compiles a script, rewritten so that a .. b calls the global concatName and every
// assignment to a[b] calls gapName.
func compile(text string) (*program, error) {
	chunk, err := parse.Parse(strings.NewReader(text), "script")
	if err != nil {
		return nil, err
	}
	known := classify(chunk)
	rewrite(reflect.ValueOf(chunk))
	proto, err := lua.Compile(chunk, "script")
	if err != nil {
		return nil, err
	}
	constants := appendConstants(nil, proto)
	slices.Sort(constants)
	return &program{proto, slices.Compact(constants), known}, nil
}

// program is a compiled script.
type program struct {
	proto     *lua.FunctionProto
	constants []string     // its strings, which include the names of the globals that it uses
	known     *knownScript // nil unless the script was recognised
}

// appendConstants appends the string constants of p and its nested functions.
func appendConstants(constants []string, p *lua.FunctionProto) []string {
	for _, v := range p.Constants {
		if s, ok := v.(lua.LString); ok {
			constants = append(constants, string(s))
		}
	}
	for _, inner := range p.FunctionPrototypes {
		constants = appendConstants(constants, inner)
	}
	return constants
}

// rewrite applies the transformations of compile to the syntax tree below v.
func rewrite(v reflect.Value) {
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			rewrite(v.Index(i))
		}
	case reflect.Pointer:
		if v.IsNil() {
			return
		}
		switch n := v.Interface().(type) {
		case *ast.AssignStmt:
			for _, to := range n.Lhs {
				if e, ok := to.(*ast.AttrGetExpr); ok {
					e.Key = chargedKey(e.Object, e.Key)
				}
			}
		case *ast.Field:
			n.Key = chargedKey(nil, n.Key)
		}
		rewrite(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				rewrite(v.Field(i))
			}
		}
	case reflect.Interface:
		if v.IsNil() {
			return
		}
		rewrite(v.Elem())
		if op, ok := v.Interface().(*ast.StringConcatOpExpr); ok && v.CanSet() {
			name := &ast.IdentExpr{Value: concatName}
			call := &ast.FuncCallExpr{Func: name, Args: []ast.Expr{op.Lhs, op.Rhs}}
			name.SetLine(op.Line())
			call.SetLine(op.Line())
			v.Set(reflect.ValueOf(call))
		}
	}
}

// chargedKey wraps the key of an assignment in a call of gapName. An array that is not a plain
// variable is charged as if it were empty.
func chargedKey(list, key ast.Expr) ast.Expr {
	if _, text := key.(*ast.StringExpr); text || key == nil {
		return key
	}
	if _, variable := list.(*ast.IdentExpr); !variable {
		list = &ast.NilExpr{}
	}
	name := &ast.IdentExpr{Value: gapName}
	call := &ast.FuncCallExpr{Func: name, Args: []ast.Expr{list, key}}
	for _, e := range []ast.Expr{name, call, list} {
		e.SetLine(key.Line())
	}
	return call
}

// charge deducts an allocation from the script's instruction budget.
func charge(l *lua.LState, bytes int) {
	b, ok := l.Context().(*budget)
	if !ok {
		return
	}
	if b.left -= bytes / bytesPerInstruction; b.left <= 0 {
		l.RaiseError("%s", b.Err().Error())
	}
}

// slotBytes is the size of one array element.
const slotBytes = 16

// chargeGap charges the elements by which an array grows when key is set.
func chargeGap(l *lua.LState, list, key lua.LValue) {
	n, ok := key.(lua.LNumber)
	if !ok || !(n > 1 && n < lua.LNumber(lua.MaxArrayIndex)) {
		return
	}
	if t, ok := list.(*lua.LTable); ok {
		n -= lua.LNumber(t.Len())
	}
	charge(l, slotBytes*max(0, int(n)-1))
}

func openLibraries(l *lua.LState) {
	for _, open := range []lua.LGFunction{lua.OpenBase, lua.OpenTable, lua.OpenString, lua.OpenMath} {
		l.Push(l.NewFunction(open))
		l.Call(0, 0)
	}
	for _, name := range []string{"dofile", "loadfile", "load", "loadstring", "require", "module", "print", "collectgarbage", "newproxy", "_printregs", "getfenv", "setfenv", "_G"} {
		l.SetGlobal(name, lua.LNil)
	}
	l.SetGlobal("getmetatable", l.NewFunction(func(l *lua.LState) int {
		// the string metatable is shared by all scripts
		if v := l.CheckAny(1); v.Type() == lua.LTTable {
			l.Push(l.GetMetatable(v))
			return 1
		}
		l.Push(lua.LNil)
		return 1
	}))
	l.SetGlobal(concatName, l.NewFunction(func(l *lua.LState) int {
		a, b := l.Get(1), l.Get(2)
		if !lua.LVCanConvToString(a) || !lua.LVCanConvToString(b) {
			l.RaiseError("attempt to concatenate a %s value", l.Get(1).Type().String())
		}
		return pushString(l, lua.LVAsString(a), lua.LVAsString(b))
	}))
	l.SetGlobal(gapName, l.NewFunction(func(l *lua.LState) int {
		chargeGap(l, l.Get(1), l.Get(2))
		l.Push(l.Get(2))
		return 1
	}))
	l.SetGlobal("rawset", l.NewFunction(bounded(l.GetGlobal("rawset"), func(l *lua.LState) { chargeGap(l, l.Get(1), l.Get(2)) })))
	library := l.GetGlobal("string").(*lua.LTable)
	for _, name := range []string{"lower", "upper", "reverse"} {
		library.RawSetString(name, l.NewFunction(bounded(library.RawGetString(name), func(l *lua.LState) { charge(l, len(l.CheckString(1))) })))
	}
	for _, name := range []string{"gsub", "gmatch", "match", "dump", "gfind"} {
		library.RawSetString(name, lua.LNil)
	}
	l.SetFuncs(library, map[string]lua.LGFunction{
		"find": func(l *lua.LState) int {
			s, part := l.CheckString(1), l.CheckString(2)
			from := max(0, min(l.OptInt(3, 1)-1, len(s)))
			if !l.OptBool(4, false) && strings.ContainsAny(part, "^$*+?.([%-") {
				l.RaiseError("string patterns are not supported; use string.find(s, text, 1, true)")
			}
			i := strings.Index(s[from:], part)
			if i < 0 {
				l.Push(lua.LNil)
				return 1
			}
			l.Push(lua.LNumber(from + i + 1))
			l.Push(lua.LNumber(from + i + len(part)))
			return 2
		},
		"rep": func(l *lua.LState) int {
			s, n := l.CheckString(1), max(0, l.CheckInt(2))
			if len(s) > 0 && n > maxString/len(s) {
				l.RaiseError("%s", errLongString)
			}
			return pushString(l, strings.Repeat(s, n))
		},
		"format": bounded(library.RawGetString("format"), func(l *lua.LState) {
			digits, size := 0, 0
			for i := 1; i <= l.GetTop(); i++ {
				if size += len(l.Get(i).String()); size > maxString {
					l.RaiseError("%s", errLongString)
				}
			}
			charge(l, size)
			for _, r := range l.CheckString(1) {
				if digits++; r < '0' || r > '9' {
					digits = 0
				}
				if digits > 2 {
					l.RaiseError("invalid format (width or precision too long)")
				}
			}
		}),
	})
	tables := l.GetGlobal("table").(*lua.LTable)
	l.SetFuncs(tables, map[string]lua.LGFunction{
		"concat": bounded(tables.RawGetString("concat"), func(l *lua.LState) {
			list, size := l.CheckTable(1), 0
			for i := 1; i <= list.Len(); i++ {
				size += len(list.RawGetInt(i).String()) + len(l.OptString(2, ""))
			}
			if size > maxString {
				l.RaiseError("%s", errLongString)
			}
			charge(l, size+slotBytes*list.Len())
		}),
	})
	// with at least this many arguments, the function moves elements
	for name, moves := range map[string]int{"insert": 3, "remove": 2, "sort": 1} {
		tables.RawSetString(name, l.NewFunction(bounded(tables.RawGetString(name), func(l *lua.LState) {
			if l.GetTop() >= moves {
				chargeGap(l, l.Get(1), l.Get(2))
				charge(l, slotBytes*l.CheckTable(1).Len())
			}
		})))
	}
}

// bounded returns the library function f, preceded by check.
func bounded(f lua.LValue, check func(l *lua.LState)) lua.LGFunction {
	g := f.(*lua.LFunction).GFunction
	return func(l *lua.LState) int {
		check(l)
		return g(l)
	}
}

func pushString(l *lua.LState, parts ...string) int {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	if size > maxString {
		l.RaiseError("%s", errLongString)
	}
	charge(l, size)
	l.Push(lua.LString(strings.Join(parts, "")))
	return 1
}
