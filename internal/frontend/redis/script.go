package redis

import (
	"context"
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
)

// scripts is the node's script cache. A client that names an unknown script gets NOSCRIPT, and
// sends the source again.
type scripts struct {
	mu     sync.RWMutex        // guards the fields below
	byHash map[string]*program // indexed by source as well, since a valid script is never a hash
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
	return len(s.byHash) / 2
}

// load compiles and caches a script, unless it is cached already.
func (s *scripts) load(text string) (string, *program, error) {
	hash := hashOf(text)
	if p := s.find(hash); p != nil {
		return hash, p, nil
	}
	if len(text) > maxScript {
		return "", nil, errorReply("ERR this server takes scripts of " + strconv.Itoa(maxScript>>10) + " kB at most")
	}
	p, err := compile(text)
	if err != nil {
		return "", nil, errorReply("ERR Error compiling script: " + err.Error())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byHash == nil || len(s.byHash) >= 2*maxScripts {
		s.byHash = make(map[string]*program)
	}
	s.byHash[hash], s.byHash[text] = p, p
	return hash, p, nil
}

// known returns a cached script by its hash or source, or nil.
func (s *scripts) known(hashOrText []byte) *program {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byHash[string(hashOrText)]
}

func (s *scripts) find(hash string) *program {
	if len(hash) != 2*sha1.Size {
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byHash[strings.ToLower(hash)]
}

// flush empties the cache.
func (s *scripts) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byHash = nil
}

func scriptCommand(t *tx, args []string) (any, error) {
	known := &t.c.frontend.scripts
	switch strings.ToUpper(args[0]) {
	case "LOAD":
		if len(args) != 2 {
			return nil, errArity("script|load")
		}
		hash, _, err := known.load(args[1])
		return hash, err
	case "EXISTS":
		if len(args) < 2 {
			return nil, errArity("script|exists")
		}
		found := make([]any, len(args)-1)
		for i, hash := range args[1:] {
			found[i] = int64(0)
			if known.find(hash) != nil {
				found[i] = int64(1)
			}
		}
		return found, nil
	case "FLUSH":
		if len(args) > 2 || len(args) == 2 && !strings.EqualFold(args[1], "SYNC") && !strings.EqualFold(args[1], "ASYNC") {
			return nil, errorReply("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		}
		known.flush()
		return status("OK"), nil
	}
	return nil, errUnknown("script|" + args[0])
}

func eval(t *tx, args []string) (any, error) {
	_, p, err := t.c.frontend.scripts.load(args[0])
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
		return nil, errTooMany
	}
	t.scripted, t.declared = true, args[1:n+1]
	defer func() { t.scripted = false }()
	return vmPool.Get().(*vm).run(t, p, args[1:n+1], args[n+1:])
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
		f := errorReply("")
		if !errors.As(err, &f) {
			f = toErrorReply(err)
		}
		table := l.NewTable()
		table.RawSetString("err", lua.LString(f))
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

func toLua(l *lua.LState, reply any) lua.LValue {
	switch a := reply.(type) {
	case string:
		return lua.LString(a)
	case int64:
		return lua.LNumber(a)
	case status:
		t := l.NewTable()
		t.RawSetString("ok", lua.LString(a))
		return t
	case []any:
		t := l.NewTable()
		for _, v := range a {
			t.Append(toLua(l, v))
		}
		return t
	}
	return lua.LFalse
}

func fromLua(v lua.LValue, depth int) (any, error) {
	switch v := v.(type) {
	case lua.LString:
		return string(v), nil
	case lua.LNumber:
		return int64(v), nil
	case lua.LBool:
		if v {
			return int64(1), nil
		}
	case *lua.LTable:
		if text, ok := v.RawGetString("err").(lua.LString); ok {
			return nil, errorReply(text)
		}
		if text, ok := v.RawGetString("ok").(lua.LString); ok {
			return status(text), nil
		}
		if depth > 8 {
			return nil, errorReply("ERR the answer of the script is too deep")
		}
		list := []any{}
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			a, err := fromLua(v.RawGetInt(i), depth+1)
			if err != nil {
				return nil, err
			}
			list = append(list, a)
		}
		return list, nil
	}
	return nil, nil
}
