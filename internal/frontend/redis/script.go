package redis

import (
	"context"
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
)

// scripts is the node's script cache. A client that names an unknown script gets NOSCRIPT, and
// sends the source again.
type scripts struct {
	mu       sync.RWMutex // guards the fields below
	byHash   map[string]*program
	bySource map[string]*program
	bytes    int // the length of all sources
}

// hashOf returns the SHA-1 that names a script. It has no security purpose, so FIPS 140 does not
// apply.
func hashOf(text string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(text)) })
	return hex.EncodeToString(sum[:])
}

// count returns the number of cached scripts.
func (s *scripts) count() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.byHash)
}

// load compiles and caches a script, unless it is cached already. A full cache is emptied.
func (s *scripts) load(source string) (*program, error) {
	if p := s.cached([]byte(source), false); p != nil {
		return p, nil
	}
	if len(source) > maxScript {
		return nil, errorReply(fmt.Sprintf("ERR script has %d bytes, and the limit is %d", len(source), maxScript))
	}
	p, err := compile(source)
	if err != nil {
		return nil, errorReply("ERR Error compiling script: " + err.Error())
	}
	hash := hashOf(source)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byHash == nil || len(s.byHash) >= maxScripts || s.bytes+len(source) > maxScriptBytes {
		s.byHash, s.bySource, s.bytes = make(map[string]*program), make(map[string]*program), 0
	}
	s.byHash[hash], s.bySource[source] = p, p
	s.bytes += len(source)
	return p, nil
}

// cached returns a script by its lower-case hash or by its source, or nil.
func (s *scripts) cached(script []byte, isHash bool) *program {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if isHash {
		return s.byHash[string(script)]
	}
	return s.bySource[string(script)]
}

// find returns a script by its hash in either case, or nil.
func (s *scripts) find(hash string) *program { return s.cached([]byte(strings.ToLower(hash)), true) }

// flush empties the cache.
func (s *scripts) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byHash, s.bySource = nil, nil
}

func scriptCommand(t *tx, args []string) (any, error) {
	cache := &t.c.frontend.scripts
	switch strings.ToUpper(args[0]) {
	case "LOAD":
		if len(args) != 2 {
			return nil, errArity("script|load")
		}
		_, err := cache.load(args[1])
		return hashOf(args[1]), err
	case "EXISTS":
		if len(args) < 2 {
			return nil, errArity("script|exists")
		}
		found := make([]any, len(args)-1)
		for i, hash := range args[1:] {
			found[i] = int64(0)
			if cache.find(hash) != nil {
				found[i] = int64(1)
			}
		}
		return found, nil
	case "FLUSH":
		if len(args) > 2 || len(args) == 2 && !strings.EqualFold(args[1], "SYNC") && !strings.EqualFold(args[1], "ASYNC") {
			return nil, errorReply("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		}
		cache.flush()
		return status("OK"), nil
	}
	return nil, errUnknown("script|" + args[0])
}

func eval(t *tx, args []string) (any, error) {
	p, err := t.c.frontend.scripts.load(args[0])
	if err != nil {
		return nil, err
	}
	return t.script(p, args[1:])
}

func evalSHA(t *tx, args []string) (any, error) {
	p := t.c.frontend.scripts.find(args[0])
	if p == nil {
		return nil, errorReply("NOSCRIPT No matching script. Please use EVAL.")
	}
	return t.script(p, args[1:])
}

// script runs p. args are the arguments of EVAL that follow the script.
func (t *tx) script(p *program, args []string) (any, error) {
	n, err := parseInt(args[0])
	switch {
	case err != nil:
		return nil, err
	case n < 0:
		return nil, errorReply("ERR Number of keys can't be negative")
	case n > int64(len(args)-1):
		return nil, errorReply("ERR Number of keys can't be greater than number of args")
	case n > maxKeys:
		return nil, errTooManyKeys
	}
	t.declare(args[1 : n+1]...)
	t.scripted = true
	defer func() { t.scripted = false }()
	m := vmPool.Get().(*vm)
	reply, err := m.run(t, p, args[1:n+1], args[n+1:])
	if !m.lua.IsClosed() {
		vmPool.Put(m)
	}
	return reply, err
}

// budget is a context that stops a script after a number of instructions. gopher-lua calls Done
// before every instruction.
type budget struct {
	context.Context
	left int
	over chan struct{}
}

func newBudget() *budget {
	over := make(chan struct{})
	close(over)
	return &budget{context.Background(), maxInstructions, over}
}

func (b *budget) Done() <-chan struct{} {
	if b.left--; b.left > 0 {
		return nil
	}
	return b.over
}

var errScriptBudget = errors.New("script exceeded the limit of " + strconv.Itoa(maxInstructions) + " instructions")

func (b *budget) Err() error { return errScriptBudget }

// scriptError converts a Lua error into a reply. The error of a failed redis.call is passed on
// unchanged.
func scriptError(err error) error {
	var e *lua.ApiError
	if !errors.As(err, &e) {
		return errorReply("ERR " + err.Error())
	}
	if table, ok := e.Object.(*lua.LTable); ok {
		if text, ok := table.RawGetString("err").(lua.LString); ok {
			return errorReply(text)
		}
	}
	return errorReply("ERR " + e.Object.String())
}

func stringTable(l *lua.LState, args []string) *lua.LTable {
	t := l.CreateTable(len(args), 0)
	for _, arg := range args {
		t.Append(lua.LString(arg))
	}
	return t
}

// module returns the global table "redis".
func (m *vm) module() *lua.LTable {
	constructor := func(field string, form func(string) string) lua.LGFunction {
		return func(l *lua.LState) int {
			reply := l.NewTable()
			reply.RawSetString(field, lua.LString(form(l.CheckString(1))))
			l.Push(reply)
			return 1
		}
	}
	withCode := func(text string) string {
		if text = strings.TrimPrefix(text, "-"); !strings.Contains(text, " ") {
			return "ERR " + text
		}
		return text
	}
	nothing := func(l *lua.LState) int {
		l.Push(lua.LTrue)
		return 1
	}
	library := m.lua.NewTable()
	m.lua.SetFuncs(library, map[string]lua.LGFunction{
		"call":         func(l *lua.LState) int { return m.tx.call(l, true) },
		"pcall":        func(l *lua.LState) int { return m.tx.call(l, false) },
		"status_reply": constructor("ok", strings.Clone), "error_reply": constructor("err", withCode),
		"replicate_commands": nothing, "set_repl": nothing, "setresp": nothing, "log": nothing,
		"sha1hex": func(l *lua.LState) int {
			l.Push(lua.LString(hashOf(l.CheckString(1))))
			return 1
		},
	})
	for i, name := range []string{"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"} {
		library.RawSetString(name, lua.LNumber(i))
	}
	return library
}

// call implements redis.call, which raises errors, and redis.pcall, which returns them.
func (t *tx) call(l *lua.LState, raise bool) int {
	args := make([]string, l.GetTop())
	for i := range args {
		switch v := l.Get(i + 1).(type) {
		case lua.LString:
			args[i] = string(v)
		case lua.LNumber:
			args[i] = v.String()
		default:
			l.RaiseError("Lua redis() command arguments must be strings or integers")
		}
	}
	reply, err := t.command(args)
	if err != nil {
		table := l.NewTable()
		table.RawSetString("err", lua.LString(toErrorReply(err)))
		if raise {
			l.Error(table, 0)
		}
		l.Push(table)
		return 1
	}
	l.Push(toLua(l, reply))
	return 1
}

func (t *tx) command(args []string) (any, error) {
	if len(args) == 0 {
		return nil, errorReply("ERR Please specify at least one argument for this redis.call() call")
	}
	s, err := lookupCommand(strings.ToUpper(args[0]), args[1:])
	switch {
	case s.run == nil:
		return nil, err
	case err != nil:
		return nil, errorReply("ERR Wrong number of args calling Redis command from script")
	case s.scope != anywhere:
		return nil, errorReply("ERR This Redis command is not allowed from script")
	}
	return t.runAtomically(s, args[1:])
}

// toLua converts a command's reply into a Lua value, as Redis does.
func toLua(l *lua.LState, reply any) lua.LValue {
	switch r := reply.(type) {
	case string:
		return lua.LString(r)
	case int64:
		return lua.LNumber(r)
	case status:
		t := l.NewTable()
		t.RawSetString("ok", lua.LString(r))
		return t
	case []any:
		t := l.NewTable()
		for _, v := range r {
			t.Append(toLua(l, v))
		}
		return t
	case pendingToken:
		return newPlaceholder(l, r)
	}
	return lua.LFalse
}

const errPendingToken = "a new fencing token is assigned when the script commits, so the script can only return it"

// newPlaceholder wraps a pending fencing token in a value that a script can return, but not use.
func newPlaceholder(l *lua.LState, token pendingToken) lua.LValue {
	fail := l.NewFunction(func(l *lua.LState) int {
		l.RaiseError(errPendingToken)
		return 0
	})
	metatable := l.NewTable()
	for _, event := range strings.Fields("add sub mul div mod pow unm lt le tostring") {
		metatable.RawSetString("__"+event, fail)
	}
	return &lua.LUserData{Value: token, Metatable: metatable}
}

var (
	errReplyTooDeep  = errorReply("ERR script reply is nested more than " + strconv.Itoa(maxReplyDepth) + " levels deep")
	errReplyTooLarge = errorReply("ERR script reply is larger than " + strconv.Itoa(maxScriptReply>>20) + " MiB")
)

// fromLua converts a script's result into a reply, as Redis does. It deducts the reply's size from
// budget: tables that refer to each other can stand for an exponentially larger reply.
func fromLua(v lua.LValue, depth int, budget *int) (any, error) {
	text, _ := v.(lua.LString)
	if *budget -= len(text) + argOverhead; *budget < 0 {
		return nil, errReplyTooLarge
	}
	switch v := v.(type) {
	case lua.LString:
		return string(v), nil
	case lua.LNumber:
		return int64(v), nil
	case lua.LBool:
		if v {
			return int64(1), nil
		}
	case *lua.LUserData:
		return v.Value, nil
	case *lua.LTable:
		if text, ok := v.RawGetString("err").(lua.LString); ok {
			return nil, errorReply(text)
		}
		if text, ok := v.RawGetString("ok").(lua.LString); ok {
			*budget -= len(text)
			return status(text), nil
		}
		if depth > maxReplyDepth {
			return nil, errReplyTooDeep
		}
		list := []any{}
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			element, err := fromLua(v.RawGetInt(i), depth+1, budget)
			if err != nil {
				return nil, err
			}
			list = append(list, element)
		}
		return list, nil
	}
	return nil, nil
}
